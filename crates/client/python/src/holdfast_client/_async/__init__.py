"""The client for asyncio. The build makes the blocking one from it, but for runtime.py."""

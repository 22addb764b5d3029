"""The blocking client. The build makes it from the one for asyncio, but for runtime.py."""

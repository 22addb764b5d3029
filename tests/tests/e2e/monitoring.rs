//! Logs, metrics and health of servers and agents.

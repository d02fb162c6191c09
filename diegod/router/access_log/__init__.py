"""Access logs: from HAProxy's log format to the lines that users and the log target receive."""

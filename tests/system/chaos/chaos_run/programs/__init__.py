"""The programs that run as processes of their own, and write the history."""

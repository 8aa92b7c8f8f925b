"""What many locks and many names cost one agent."""

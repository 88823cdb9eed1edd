"""The operator's tasks: raftctl, credentials, applications and upgrades."""

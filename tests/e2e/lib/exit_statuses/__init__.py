"""The table that checks what exit status 0 means for each command, the states in which its rows run, and the hosts that run them."""

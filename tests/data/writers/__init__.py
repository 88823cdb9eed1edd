"""Each module with a function write(env, version) writes one kind of sample files, with the programs in env.bin."""

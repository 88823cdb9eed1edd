"""The parts of costs.py. Start reading with case.py, and then with one of the tables in the files *_cases.py."""

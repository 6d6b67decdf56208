"""The parts of real.py, the benchmark of real conditions."""

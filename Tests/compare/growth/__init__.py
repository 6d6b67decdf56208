"""The cases of sizes.py, and the code that runs them."""

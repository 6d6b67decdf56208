"""The program behind Tests/run. It uses only the standard library, because it installs the rest."""

"""What earlier releases promised, and the tests that hold this version to it. See README.md."""

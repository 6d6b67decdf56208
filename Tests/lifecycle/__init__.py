"""A test that operates a cluster at random; see README.md."""

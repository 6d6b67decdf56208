"""A stand-in for Kubernetes that runs the rendered chart. Start with `release.Release`. Needs root."""

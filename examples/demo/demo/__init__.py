"""The demo cluster and its simulated applications."""

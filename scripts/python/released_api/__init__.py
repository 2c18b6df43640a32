"""Generates the test that pins the API of a release, from the JSON output of rustdoc."""

"""Tests the management of customers with real processes; see scripts/suites/customers."""

// Scenarios: leases.

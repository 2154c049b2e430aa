// Scenarios: live.

// Scenarios: folders.

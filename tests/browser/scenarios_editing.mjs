// Scenarios: editing.

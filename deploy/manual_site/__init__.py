"""The parts of deploy/manual. deploy/package also uses `pages`, `links` and `program_help`, which need no library."""

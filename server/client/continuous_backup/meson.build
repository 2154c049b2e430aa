continuous_backup_sources = []

backup_sources = files(
  'backup_directory.cc',
  'backup_layout.cc',
  'backup_reader.cc',
  'backup_report.cc',
  'cluster_periods.cc',
  'file_sha256.cc',
  'full_backup.cc',
  'point_in_time.cc',
  'remote_files.cc',
  'stores.cc',
)

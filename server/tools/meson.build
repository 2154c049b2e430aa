tools_sources = files(
  'backup_directory.cc',
  'certs.cc',
  'dump.cc',
  'piped_file.cc',
  'point_in_time.cc',
  'recover.cc',
  'restore.cc',
  'tools.cc',
  'verify.cc',
)

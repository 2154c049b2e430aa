tools_sources = files(
  'backup_directory.cc',
  'certs.cc',
  'dump.cc',
  'dump_reader.cc',
  'piped_file.cc',
  'point_in_time.cc',
  'recover.cc',
  'restore.cc',
  'stores.cc',
  'tools.cc',
  'verify.cc',
  'verify_text.cc',
)

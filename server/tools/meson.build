tools_sources = files(
  'certs.cc',
  'dump.cc',
  'piped_file.cc',
  'recover.cc',
  'restore.cc',
  'tools.cc',
  'verify.cc',
)

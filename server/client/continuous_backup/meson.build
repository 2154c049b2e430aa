continuous_backup_sources = files(
  'backup_store.cc',
  'follower.cc',
)

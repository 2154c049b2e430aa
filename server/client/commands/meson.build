# Each has a file NAME.cc with add_NAME_commands(). The help lists them in this order.
command_files = [
  'get',
  'list',
  'usage',
  'set',
  'add',
  'delete',
  'copy',
  'diff',
  'txn',
  'lock',
  'edit',
  'history',
  'changes',
  'undo',
  'revert',
  'forget',
  'watch',
  'sync',
  'export',
  'import',
  'run',
  'backup',
  'init',
  'status',
  'top',
  'members',
  'upgrade',
  'token',
  'certificate',
  'store',
  'context',
  'login',
  'whoami',
  'kubernetes',
  'completion',
  'offline',
]

client_sources += files('command.cc', 'commands.cc', 'connection_flags.cc', 'flags.cc')
command_macro = ''
foreach name : command_files
  client_sources += files(name + '.cc')
  command_macro += ' X(@0@)'.format(name)
endforeach
configure_file(output: 'command_files.h', configuration: {'CAIRN_COMMAND_FILES(X)': command_macro})

completion_source = custom_target(
  'completion',
  input: ['completion.bash', 'completion.zsh', 'completion.fish'],
  output: 'completion_scripts.cc',
  command: [find_program('embed_completion'), '@OUTPUT@', '@INPUT@'],
  depend_files: 'embed_completion',
)

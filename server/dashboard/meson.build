# The dashboard and the JavaScript client as a source for the server. Its packages come by npm at build time (server/dashboard/bundle).
dashboard_option = get_option('dashboard')
dashboard_inputs = files(
  'bundle',
  'build.mjs',
  'icon.svg',
  'index.html',
  'package-lock.json',
  'package.json',
  'tsconfig.json',
)
dashboard_source = custom_target(
  'dashboard',
  input: dashboard_inputs,
  output: 'dashboard_files.cc',
  depfile: 'dashboard_files.d',
  command: [
    find_program('bundle'),
    '--source', meson.current_source_dir(),
    '--client', meson.current_source_dir() / '../client/javascript/src',
    '--work', meson.current_build_dir() / 'work',
    '--output', '@OUTPUT@',
    '--depfile', '@DEPFILE@',
  ]
  + (dashboard_option.enabled() ? ['--required'] : [])
  + (dashboard_option.disabled() ? ['--without'] : []),
)

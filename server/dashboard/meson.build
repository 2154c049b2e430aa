# The dashboard and the JavaScript client as a source for the server. Its packages come by npm at build time (server/dashboard/bundle).
without_dashboard = get_option('dashboard').disabled()
if not without_dashboard and not find_program('node', version: '>=26', native: true, required: false).found()
  error(
    'The dashboard needs Node.js 26 or newer. Run deploy/install-packages build and then deploy/build, '
    + 'or leave out the dashboard with -Ddashboard=disabled.',
  )
endif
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
  + (without_dashboard ? ['--without'] : []),
)

project('quoll', 'c',
  version: '0.10.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: ['c_std=gnu17', 'warning_level=2', 'werror=true', 'buildtype=debugoptimized', 'b_ndebug=false'])

cc = meson.get_compiler('c')
fs = import('fs')
add_project_arguments(cc.get_supported_arguments([
    '-D_GNU_SOURCE', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wvla',
    '-Wpointer-arith', '-Wwrite-strings', '-Wundef', '-Wimplicit-fallthrough', '-Wno-unused-parameter',
    '-Wno-missing-field-initializers', '-fno-strict-aliasing', '-fvisibility=hidden']),
  language: 'c')
# A release's source archive (scripts/source-archive) meets compilers that are newer than it is.
from_archive = fs.is_dir('web/built')
if from_archive
  add_project_arguments('-Wno-error', language: 'c')
endif
# The same behaviour as on amd64, where the sanitizers and fuzzers run: char is signed, and no fused multiply-add changes a rounding.
if host_machine.cpu_family() != 'x86_64'
  add_project_arguments('-fsigned-char', '-ffp-contract=off', language: 'c')
endif
# Every build is hardened as Debian's packages are, except under a sanitizer, which has its own checks.
if get_option('b_sanitize') == 'none'
  add_project_arguments(cc.get_supported_arguments('-fstack-protector-strong', '-fstack-clash-protection'), language: 'c')
  add_project_link_arguments('-Wl,-z,relro,-z,now', language: 'c')
  # A packager's own level takes precedence.
  if get_option('optimization') != '0' and not ' '.join(get_option('c_args')).contains('_FORTIFY_SOURCE')
    add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'c')
  endif
endif
# libFuzzer finds its way by the coverage of the code under test, not only of the target's own file.
if get_option('fuzz')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif
add_project_arguments('-DQUOLL_VERSION="@0@"'.format(meson.project_version()), language: 'c')

with_program = not get_option('library_only')
threads_dep = dependency('threads')
uv_dep = dependency('libuv', version: '>=1.44')
ssl_dep = dependency('libcrypto')
tls_dep = dependency('libssl')
sasl_dep = dependency('libsasl2')
krb5_dep = [dependency('krb5-gssapi'), dependency('krb5')]
pcre2_dep = dependency('libpcre2-8', required: with_program)
curl_headers = dependency('libcurl').partial_dependency(compile_args: true) # the module `libcurl` loads the library
jansson_dep = dependency('jansson')
yaml_dep = dependency('yaml-0.1', required: with_program)
lua_dep = dependency('lua5.4', 'lua-5.4', 'lua', version: ['>=5.4', '<5.5'], required: with_program)
edit_dep = dependency('libedit', required: with_program)
nghttp2_dep = dependency('libnghttp2', required: with_program)
protobuf_dep = dependency('libprotobuf-c', required: with_program)
mnl_dep = dependency('libmnl', version: '>=1.0.4', required: with_program)
deflate_dep = dependency('libdeflate')
zlib_dep = dependency('zlib', required: with_program)
xxhash_dep = dependency('libxxhash')
snappy_dep = cc.find_library('snappy', has_headers: 'snappy-c.h', required: with_program)
cmocka_dep = dependency('cmocka', required: get_option('tests'))
# The tests give assert_string_equal() bytes, which only earlier versions of the macro cast to char.
if cmocka_dep.found() and cmocka_dep.version().version_compare('>1.1.5')
  cmocka_dep = declare_dependency(dependencies: cmocka_dep, compile_args: '-Wno-pointer-sign')
endif
m_dep = cc.find_library('m', required: false)

public_dep = declare_dependency(include_directories: 'include') # quoll/quoll.h, the C library's header

if with_program
  subdir('web') # the console's files, which the module `console` embeds
endif

# Each module is the folder src/GROUP/MODULE and one static library. Its meson.build makes `lib`, and says which modules
# it `uses`. Only their public headers are on its include path, not those of the modules that they use in turn.
# MODULE_headers gives the types without the functions.
#
# The order is that of the layers, from the bottom. A module can use only earlier ones: for a later one, Meson stops
# with "Unknown variable".
groups = {
  'shared': ['base', 'libcurl', 'yamltree', 'acceptor', 'process', 'jute', 'secure', 'http', 'grpc', 'kube'],
  'server': ['zab', 'tree', 'storage', 'core', 'config', 'datadir', 'qnet', 'peer', 'server', 'statefulset'],
  'client': ['client', 'znodes', 'registry', 'recipes', 'discovery', 'libquoll', 'survey', 'template'],
  'discovery': ['netfilter', 'sync', 'registrations', 'publish', 'dns', 'proxy', 'xds'],
  'gateways': ['etcd', 'console'],
  'tools': ['shell', 'daemon', 'bench', 'sim', 'cli'],
}
library_modules = ['base', 'libcurl', 'jute', 'secure', 'tree', 'client', 'znodes', 'registry', 'recipes', 'discovery',
                   'libquoll']
all_headers = [include_directories('include')]
pure = ['-include', meson.current_source_dir() / 'src/pure.h'] # no threads, sockets, files or clock
module_paths = {} # GROUP/MODULE
foreach group, modules : groups
  foreach module : modules
    if not with_program and module not in library_modules
      continue
    endif
    module_paths += {module: group / module}
    folder = 'src' / group / module
    headers = include_directories(fs.is_dir(folder / 'include') ? folder / 'include' : folder)
    arguments = []
    subdir(folder)
    set_variable(module + '_lib', lib)
    set_variable(module + '_dep', declare_dependency(link_with: lib, include_directories: headers))
    set_variable(module + '_headers', declare_dependency(include_directories: headers))
    all_headers += headers
  endforeach
endforeach
if not with_program
  subdir_done()
endif

# Tests may include every module's public headers.
any_dep = declare_dependency(include_directories: all_headers)
if get_option('tests') or get_option('fuzz')
  subdir('tests/support')
endif
commit_h = vcs_tag(command: [find_program('scripts/commit')], input: 'src/tools/cli/commit.h.in', output: 'commit.h', fallback: 'unknown')
quoll = executable('quoll', 'src/tools/cli/main.c', commit_h, include_directories: 'src/tools/cli', dependencies: [cli_dep, base_dep, jansson_dep],
  link_args: '-Wl,--build-id', pie: true, install: true)
# The man page is generated from the descriptions of the commands, so that it cannot differ from --help.
man_tool = executable('quoll-man', 'src/tools/cli/man_main.c', include_directories: 'src/tools/cli',
  dependencies: [cli_dep, base_dep, jansson_dep])
custom_target('man', input: 'docs/man/quoll.1.in', output: 'quoll.1', command: [man_tool, '@INPUT@'], capture: true,
  install: true, install_dir: get_option('mandir') / 'man1')
# TAB completion. Debian's zsh searches another folder below /usr: see debian/quoll.install.
foreach shell, place : {'bash': ['quoll.bash', 'bash-completion/completions'],
                        'fish': ['quoll.fish', 'fish/vendor_completions.d'], 'zsh': ['_quoll', 'zsh/site-functions']}
  custom_target('completion-' + shell, output: place[0], command: [quoll, 'completion', shell],
    capture: true, install: true, install_dir: get_option('datadir') / place[1])
endforeach

subdir('deploy/wheel')
subdir('deploy/zookeeper')
subdir('examples/c')
subdir('examples/shop')
if get_option('tests')
  subdir('tests/unit')
  subdir('tests/drivers')
endif
if get_option('tests') or get_option('fuzz')
  subdir('tests/fuzz')
endif
if get_option('bench') or get_option('tests') # with the tests, or nobody sees that they no longer compile
  subdir('bench')
endif

# Bytes, texts, maps, logs: what every module needs.
sources = files('addr.c', 'arena.c', 'atomic_file.c', 'bytes.c', 'clock.c', 'base.c', 'cgroup.c', 'cpus.c', 'datagram.c', 'escape.c', 'failure.c', 'fds.c',
  'json_writer.c', 'log.c', 'map.c', 'memory.c', 'output_path.c', 'process.c', 'prometheus.c', 'properties.c', 'resolver.c', 'slab.c', 'spare.c', 'str.c', 'strs.c',
  'textfile.c', 'textgrid.c', 'utf8.c', 'yaml_guard.c')
uses = [threads_dep, xxhash_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)

# Examples of the C library, built against what an application sees: the shared library and the public header.
examples = [executable('example_watch', 'watch.c', dependencies: [quoll_dep, uv_dep])]
foreach name : ['config', 'elect', 'follow', 'lock', 'member', 'pick', 'resolve', 'semaphore']
  examples += executable('example_' + name, name + '.c', dependencies: quoll_dep)
endforeach

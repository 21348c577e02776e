lib = static_library(module, files('placeholder.c'), pic: true)

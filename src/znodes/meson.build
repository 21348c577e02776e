# Operations on whole subtrees and on ACLs, as an ordinary ZooKeeper client. Of tree, it uses the ACL rules only.
sources = files('acl_list.c', 'channel.c', 'walk.c')
uses = [base_dep, jute_dep, tree_dep, public_dep, client_dep, jansson_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)

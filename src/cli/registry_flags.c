/* registry_flags.c - see registry_flags.h. */
#include "registry_flags.h"

#include "registry/model.h"

char *registry_root_flag, *registry_cluster_flag;

const struct flag registry_flags[] = {
    { "cluster", 0, FLAG_TEXT, "NAME",
      "name of the Kubernetes cluster in the registry (default: " REGISTRY_CLUSTER_DEFAULT
      "); readers can name several, the nearest first: east,west",
      &registry_cluster_flag, 0, 0 },
    { "registry-root", 0, FLAG_TEXT, "PATH", "znode of the registry (default: " REGISTRY_ROOT_DEFAULT ")",
      &registry_root_flag, 0, 0 },
    { 0 },
};

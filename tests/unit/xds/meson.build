names = ['xds_endpoints', 'xds_limits', 'xds_protocol', 'xds_random']
unit += xds_proto_dep
support = static_library('xds_rig', 'rig.c', dependencies: unit)

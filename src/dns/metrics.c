/* metrics.c - the Prometheus metrics of dns. */
#include "dns/dns.h"

#include "base/prometheus.h"
#include "discovery/table.h"

void dns_metrics(const struct dns_server *dns, const struct svc_table *table, struct wr *w)
{
    struct dns_stats d;
    dns_server_stats(dns, &d);
    int64_t stale = table_stale_ms(table);
    prom_gauge(w, "quoll_table_services", "Services in the in-memory table.", table_service_count(table));
    prom_gauge(w, "quoll_table_pods", "Pods in the in-memory table.", table_pod_count(table));
    prom_gauge(w, "quoll_table_synced", "1 once the table has the Services of at least one synced cluster.",
               table_synced(table));
    prom_gauge(w, "quoll_table_complete", "1 if missing names get NXDOMAIN; 0 while they get SERVFAIL.",
               table_complete(table));
    prom_gauge(w, "quoll_table_stale_seconds",
               "Seconds since the table was last known to be current; -1 if it was never complete.",
               stale < 0 ? -1 : (double)stale / 1000);
    prom_counter(w, "quoll_table_bad_nodes_total", "Registry znodes that could not be decoded.",
                 table_bad_nodes(table));
    prom_counter(w, "quoll_table_generation", "Changes applied to the table.", table_generation(table));
    prom_counter(w, "quoll_dns_truncated_total", "Truncated responses (TC bit).", d.truncated);
    prom_counter(w, "quoll_dns_malformed_total", "Malformed queries.", d.malformed);
    prom_counter(w, "quoll_dns_forwarded_total", "Queries sent upstream.", d.forwarded);
    prom_counter(w, "quoll_dns_forward_failed_total", "Queries that no upstream server answered.", d.forward_failed);
    prom_counter(w, "quoll_dns_cache_hits_total", "Forwarded names answered from the cache.", d.cache_hits);
    prom_counter(w, "quoll_dns_cache_misses_total", "Forwarded names not in the cache.", d.cache_misses);
    prom_describe(w, "quoll_dns_queries_total", "counter", "Queries received.");
    prom_sample(w, "quoll_dns_queries_total", PROM_LABELS({ "proto", "udp" }), d.queries_udp);
    prom_sample(w, "quoll_dns_queries_total", PROM_LABELS({ "proto", "tcp" }), d.queries_tcp);
    static const char *const rcodes[16] = { "NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED" };
    prom_describe(w, "quoll_dns_replies_total", "counter", "Responses sent, by rcode.");
    for (size_t i = 0; i < ARRAY_LEN(rcodes); i++)
        if (rcodes[i] || d.replies[i])
            prom_sample(w, "quoll_dns_replies_total", PROM_LABELS({ "rcode", rcodes[i] ? rcodes[i] : "OTHER" }),
                        d.replies[i]);
}

/* CRL files and downloads: any bytes give CRLs that can be searched, or an error. */
#include "revocation/crl.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct failure why = { "" };
    struct crl_set *set = NULL;

    if (crl_url_is_supported(buf_of(data, size)))
        ASSERT(size <= CRL_URL_BYTES_MAX && !memchr(data, '\0', size) && !memchr(data, '\n', size));
    if (crl_set_parse(buf_of(data, size), &set, &why) < 0) {
        ASSERT(!set && why.text[0]);
        return 0;
    }
    ASSERT(set->crls.len > 0 && set->crls.len <= CRL_COUNT_MAX);
    for (size_t i = 0; i < set->crls.len; i++) {
        const struct crl *crl = &set->crls.items[i];
        int late = crl_check_time(crl, MAX(crl->this_update_s, crl->next_update_s) + CRL_CLOCK_SKEW_S + 1);

        ASSERT(crl->issuer && late == X509_V_ERR_CRL_HAS_EXPIRED && crl_compare(crl->x509, crl->x509) == 0);
        ASSERT(crl_check_time(crl, crl->this_update_s - CRL_CLOCK_SKEW_S - 1) == X509_V_ERR_CRL_NOT_YET_VALID);
    }
    crl_set_unref(set);
    return 0;
}

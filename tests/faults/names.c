/* Resolves the host name $SHARED_NAME to the comma-separated IP addresses in $SHARED_ADDRESSES.
 *
 * When preloaded (LD_PRELOAD), simulates a DNS server with several records for one name. The addresses are
 * returned in the given order. All other names resolve as usual.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

int getaddrinfo(const char *restrict name, const char *restrict service, const struct addrinfo *restrict hints,
                struct addrinfo **restrict found) {
    static __typeof__(&getaddrinfo) real;
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!real) abort();
    const char *shared = getenv("SHARED_NAME"), *given = getenv("SHARED_ADDRESSES");
    if (!name || !shared || !given || strcmp(name, shared)) return real(name, service, hints, found);
    char *addresses = strdup(given), *rest = NULL;
    if (!addresses) abort();
    struct addrinfo **end = found;
    int problem = EAI_NONAME;
    for (char *one = strtok_r(addresses, ",", &rest); one; one = strtok_r(NULL, ",", &rest)) {
        /* libc frees the list entry by entry, so lists can be concatenated. */
        problem = real(one, service, hints, end);
        if (problem) break;
        while (*end) end = &(*end)->ai_next;
    }
    free(addresses);
    return problem;
}

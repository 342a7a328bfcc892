/* The environment variables that choose a proxy for outgoing requests. */
#ifndef LIB_HTTP_IO_PROXY_ENV_H
#define LIB_HTTP_IO_PROXY_ENV_H

/* Return whether HTTPS_PROXY or ALL_PROXY is set, in either case. */
bool proxy_env_covers_https(void);
/* Return whether HTTP_PROXY is set, in either case. */
bool proxy_env_covers_http(void);
/* Return whether the host of url is a loopback host or is listed in NO_PROXY. */
bool proxy_env_exempts(const char *url);

#endif

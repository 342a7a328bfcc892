/* Tests for the reading of NO_PROXY. They make no request. */
#include <stdlib.h>

#include "lib/http/io/proxy_env.h"
#include "testing.h"

TEST(no_proxy_has_the_forms_of_go_and_nodejs)
{
	static const struct {
		const char *list;
		const char *exempt;
		const char *proxied;
	} cases[] = {
	    {"*.corp.test", "http://a.b.Corp.test/", "http://corp.test/"},
	    {"*.corp.test:8443", "https://a.corp.test:8443/", "https://a.corp.test/"},
	    {"corp.test:443", "https://corp.test/", "http://corp.test/"},
	    {".corp.test.", "http://corp.test/", "http://notcorp.test/"},
	    {"a.test, *:81", "http://b.test:81/", "http://b.test/"},
	    {"192.0.2.7:80", "http://192.0.2.7/", "http://192.0.2.7:81/"},
	    {"192.0.2.7-192.0.2.9", "http://192.0.2.9/", "http://192.0.2.10/"},
	    {"[2001:db8::1]:81", "http://[2001:db8::1]:81/", "http://[2001:db8::1]/"},
	    {"[2001:db8::1]", "http://[2001:db8::1]/", "http://[2001:db8::2]/"},
	    {"2001:db8::80", "http://[2001:db8::80]:81/", "http://[2001:db8::]/"},
	    {":80,*.,.,-,[,a.test:x,*a.test,b.test", "http://b.test/", "http://a.test/"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_int_equal(setenv("no_proxy", cases[i].list, 1), 0);
		assert_true(proxy_env_exempts(cases[i].exempt));
		assert_false(proxy_env_exempts(cases[i].proxied));
	}
	assert_int_equal(setenv("no_proxy", "a.test,*", 1), 0);
	assert_true(proxy_env_exempts("http://b.test/"));
	assert_int_equal(unsetenv("no_proxy"), 0);
}

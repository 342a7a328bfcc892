/* Minimal stdio MCP server, small enough to run a thousand instances. Its only tool returns the
 * number of times it has been called. Instead of parsing JSON, it searches for substrings in the
 * lines that erlmcp writes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char initialize_result[] =
    "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{\"tools\":{}},\"serverInfo\":{\"name\":"
    "\"small\",\"version\":\"1\"}}";
static const char tools_list_result[] =
    "{\"tools\":[{\"name\":\"count\",\"inputSchema\":{\"type\":\"object\"},\"annotations\":{"
    "\"readOnlyHint\":true}}]}";

int main(void)
{
	static char line[1 << 16];
	unsigned calls = 0;

	while (fgets(line, sizeof line, stdin) != NULL) {
		const char *id = strstr(line, "\"id\":");
		char text[96];
		const char *result = "{}";

		if (id == NULL)
			continue;
		if (strstr(line, "\"initialize\"") != NULL) {
			result = initialize_result;
		} else if (strstr(line, "\"tools/list\"") != NULL) {
			result = tools_list_result;
		} else if (strstr(line, "\"tools/call\"") != NULL) {
			(void)snprintf(text, sizeof text,
			               "{\"content\":[{\"type\":\"text\",\"text\":\"%u\"}]}",
			               ++calls);
			result = text;
		}
		(void)printf("{\"jsonrpc\":\"2.0\",\"id\":%ld,\"result\":%s}\n",
		             strtol(id + 5, NULL, 10), result);
		(void)fflush(stdout);
	}
	return 0;
}

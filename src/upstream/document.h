/* Questions about a servers document: the parsed contents of a servers file, with its variables
 * unexpanded, or JSON null for no file. Documents are borrowed. Nothing is started or logged. */
#ifndef UPSTREAM_DOCUMENT_H
#define UPSTREAM_DOCUMENT_H

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"

/* Check the syntax of the document, its entries and its tool sets. Missing variables and files are
 * not errors. Returns ST_OK, or ST_INVALID or ST_NOMEM with a message in reason. */
CHECKED enum status upstream_document_check(json_t *document, char reason[UPSTREAM_REASON_MAX]);

/* Return whether the document has a literal secret (config/secret_mask.h), or any literal value in
 * "env", "headers", "oauth" or "discovery". Disabled entries count too. */
bool upstream_document_has_literals(json_t *document);

/* Return whether two documents are equal and list their upstreams in the same order, which resolves
 * conflicts. Returns false if either is NULL. */
bool upstream_document_equal(json_t *one, json_t *other);

/* Return whether the entry with this name is the same in two documents, including the defaults of
 * its inputs, or absent from both. Either may be NULL. */
bool upstream_document_same_entry(const json_t *one, const json_t *other, const char *name);

#endif

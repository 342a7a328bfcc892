/* The normal form of a definition, which lacks the two differences that pins ignore: the order of
 * JSON Schema's sets, and the path of the instance's private home directory. */
#ifndef UPSTREAM_CONFIG_PIN_FORM_H
#define UPSTREAM_CONFIG_PIN_FORM_H

#include "lib/base/json.h"

/* Stands for the home directory in the normal form, and thus in pin files. */
#define PIN_HOME_PLACEHOLDER "${erlmcp:home}"

/* Return a new reference to the normal form of a borrowed definition, which may have opaque parts.
 * home is the home directory of the instance that sent it, or NULL. Returns NULL if the definition
 * has duplicate keys or is nested too deeply. Revisions store digests of this form, so it must
 * never change. */
json_t *pin_form_normalize(const json_t *definition, const char *home);

#endif

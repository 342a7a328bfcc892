/* The program and the shared libraries that are mapped into this process. */
#ifndef LIB_OS_MODULES_H
#define LIB_OS_MODULES_H

#include <stdint.h>

/* Record the modules that are loaded now. Only the first call has an effect. Thread-safe. */
void modules_load(void);

/* If address is in the code or the constants of a module, return the module's static file name,
 * without the directory, and store the address within that file in *ret_offset. The program itself
 * is named "erlmcp". Otherwise return NULL. Async-signal-safe; requires modules_load(). */
const char *modules_find(uintptr_t address, uintptr_t *ret_offset);

/* Return the program's GNU build ID as static hexadecimal text, or "unknown". Async-signal-safe;
 * requires modules_load(). */
const char *modules_build_id(void);

#endif

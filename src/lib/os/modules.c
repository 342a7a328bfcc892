#include "lib/os/modules.h"

#include <link.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum { SEGMENTS_MAX = 256, MODULE_NAME_MAX = 40, BUILD_ID_BYTES_MAX = 32 };

/* A range of a module that is not writable. */
static struct segment {
	uintptr_t start;
	uintptr_t size;
	uintptr_t load_address; /* of the module */
	char name[MODULE_NAME_MAX];
} segments[SEGMENTS_MAX];
static size_t n_segments;
static char build_id[2 * BUILD_ID_BYTES_MAX + 1] = "unknown";

static size_t round_up_to_word(size_t size)
{
	return (size + 3) & ~(size_t)3;
}

static void find_build_id(const uint8_t *notes, size_t size)
{
	ElfW(Nhdr) note;

	for (size_t at = 0; at + sizeof note <= size; at += round_up_to_word(note.n_descsz)) {
		memcpy(&note, notes + at, sizeof note);
		at += sizeof note + round_up_to_word(note.n_namesz);
		if (note.n_type != NT_GNU_BUILD_ID || note.n_descsz > BUILD_ID_BYTES_MAX)
			continue;
		for (size_t i = 0; i < note.n_descsz; i++)
			(void)snprintf(build_id + 2 * i, 3, "%02x", notes[at + i]);
	}
}

static int add_module(struct dl_phdr_info *module, size_t size, void *arg)
{
	const bool is_program = n_segments == 0;

	(void)size;
	(void)arg;
	for (size_t i = 0; i < module->dlpi_phnum && n_segments < SEGMENTS_MAX; i++) {
		const ElfW(Phdr) *header = &module->dlpi_phdr[i];
		struct segment segment = {.start = module->dlpi_addr + header->p_vaddr,
		                          .size = header->p_memsz,
		                          .load_address = module->dlpi_addr};

		if (is_program && header->p_type == PT_NOTE)
			/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
			find_build_id((const uint8_t *)segment.start, segment.size);
		if (header->p_type != PT_LOAD || (header->p_flags & PF_W) != 0)
			continue;
		(void)snprintf(segment.name, sizeof segment.name, "%s",
		               is_program ? "erlmcp" : basename(module->dlpi_name));
		segments[n_segments++] = segment;
	}
	return 0;
}

static void add_all_modules(void)
{
	(void)dl_iterate_phdr(add_module, NULL);
}

void modules_load(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	(void)pthread_once(&once, add_all_modules);
}

const char *modules_find(uintptr_t address, uintptr_t *ret_offset)
{
	for (const struct segment *s = segments; s < segments + n_segments; s++) {
		if (address >= s->start && address - s->start < s->size) {
			*ret_offset = address - s->load_address;
			return s->name;
		}
	}
	return NULL;
}

const char *modules_build_id(void)
{
	return build_id;
}

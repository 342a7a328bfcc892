#include "mcp/case_fold.h"

#include <unicase.h>

uint32_t case_fold(uint32_t code)
{
	/* These fold to a duplicate of themselves, to which no case mapping leads
	 * (CaseFolding.txt). */
	switch (code) {
	case 0x1fd3:
		return 0x390;
	case 0x1fe3:
		return 0x3b0;
	case 0xfb06:
		return 0xfb05;
	default:
		return uc_tolower(uc_toupper(code));
	}
}

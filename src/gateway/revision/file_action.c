#include "gateway/revision/file_action.h"

enum file_action file_action_decide(uint64_t digest, struct file_record record,
                                    struct file_record current)
{
	if (digest == 0)
		return FILE_IGNORE;
	if (digest == current.digest)
		return FILE_AGREE;
	if (record.digest == 0)
		return FILE_REMEMBER;
	if (digest == record.digest)
		return FILE_IGNORE;
	return current.revision <= record.revision ? FILE_APPLY : FILE_REFUSE;
}

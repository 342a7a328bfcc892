#include "node/features.h"

#include "feature/feature.h"
#include "feature/list.h"

void node_register_features(void)
{
#define REGISTER(name) feature_register(&name##_feature);
	FEATURE_LIST(REGISTER)
#undef REGISTER
}

#include "node/features.h"

#include "node/feature/feature.h"
#include "node/feature/list.h"

void node_register_features(void)
{
#define REGISTER(name) feature_register(&name##_feature);
	FEATURE_LIST(REGISTER)
#undef REGISTER
}

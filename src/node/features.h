/* Registers the features that are built into the programs. */
#ifndef NODE_FEATURES_H
#define NODE_FEATURES_H

/* Register each feature of node/feature/list.h. Call it once, at the start of main(). */
void node_register_features(void);

#endif

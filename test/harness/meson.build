# A program with defects, built with the nodes' sanitizers.
if get_option('b_sanitize') == 'address,undefined'
  executable('defective_node', 'defective_node.c')
endif

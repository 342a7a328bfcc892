/* The length of an array. */
#ifndef LIB_BASE_ARRAY_H
#define LIB_BASE_ARRAY_H

/* The number of elements in an array, as a constant of type size_t. Unlike a division of two sizes,
 * it does not compile for a pointer. */
#define ARRAY_LEN(array) (__extension__ _Countof(array))

#endif

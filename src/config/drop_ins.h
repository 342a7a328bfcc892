/* Checks the variables that systemd gives only to the service, which a command's own environment
 * therefore lacks. */
#ifndef CONFIG_DROP_INS_H
#define CONFIG_DROP_INS_H

struct config;

/* If data_dir is that of the service, add to the diagnostics of c an error for each unknown
 * variable in the administrator's unit files, and in the environment files that they name. */
void config_check_drop_ins(struct config *c, const char *data_dir);

#endif

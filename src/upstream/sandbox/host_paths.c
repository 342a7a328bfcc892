#include "upstream/sandbox/host_paths.h"

#include <fnmatch.h>
#include <string.h>

#define GENERAL_DIRECTORIES                                                              \
	"?(/@(dev?(/shm)|etc|home?(/+([!/]))|media|mnt|opt|root|run?(/secrets)|srv|tmp|" \
	"var?(/lib|/log|/tmp))|*/.local)?(/)"

/* Landlock keeps a process out of the sensitive files of other processes in /proc. */
const char *const host_system_paths[] = {"/usr",
                                         "/bin",
                                         "/sbin",
                                         "/lib",
                                         "/lib32",
                                         "/lib64",
                                         "/etc",
                                         "/proc",
                                         "/sys",
                                         "/nix/store",
                                         "/var/cache/fontconfig",
                                         "/var/lib/ca-certificates", /* SUSE */
                                         "/etc/resolv.conf",
                                         "/run/systemd/resolve",
                                         NULL};
const char *const host_system_secrets[] = {"/etc/erlmcp",      "/etc/ssh/sshd_config",
                                           "/etc/ssl/private", "/etc/pki/tls/private",
                                           "/etc/letsencrypt", "/etc/systemd",
                                           "/etc/default",     "/etc/sysconfig",
                                           "/etc/shadow",      "/etc/shadow-",
                                           "/etc/gshadow",     "/etc/gshadow-",
                                           "/etc/credstore",   NULL};

bool host_path_is_general(const char *dir, const char *home)
{
	if (home != NULL && strcmp(dir, home) == 0)
		return true;
	return fnmatch(GENERAL_DIRECTORIES, dir, FNM_EXTMATCH) == 0;
}

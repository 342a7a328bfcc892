/* The sandbox for upstream processes. See doc/guides/sandbox.md.
 *
 * The node does not confine a child between fork and exec. It executes its own program again as a
 * launcher, which restricts itself, forks the upstream's command and stays as its supervisor
 * (supervisor.h). The file system work therefore never blocks an event loop. Whoever starts the
 * launcher must kill its process group when it exits, as lib/os/subprocess.h does.
 *
 * The launcher's arguments are SANDBOX_LAUNCHER followed by the command line. Its environment is
 * the policy: a list of "T=VALUE" strings, where T is an enum sandbox_item. The upstream's own
 * variables are wrapped in the same way, so that one such as LD_PRELOAD cannot affect the launcher
 * while it is still unconfined. */
#ifndef UPSTREAM_SANDBOX_SANDBOX_H
#define UPSTREAM_SANDBOX_SANDBOX_H

/* argv[0] of the launcher. */
#define SANDBOX_LAUNCHER "erlmcp-sandbox"

/* How a line begins that the supervisor writes to stderr about something that is usually
 * harmless. */
#define SANDBOX_NOTICE "sandbox: note: "
/* How a line begins that the supervisor writes to stderr when it denies something. */
#define SANDBOX_DENIAL "sandbox: denied "
/* How such a line ends if no setting would allow the access. */
#define SANDBOX_PROTECTED_ADVICE "the path is protected and cannot be granted"
/* How it ends if the path is in an installed package. */
#define SANDBOX_PACKAGE_ADVICE                                                                    \
	"the installed package is read-only; point the server at a path in sandbox.write, or if " \
	"the data may be lost, set \"install\": false"
/* What to do about server-memory, which writes beside its code by default. */
#define SANDBOX_MEMORY_ADVICE                                                                    \
	"set MEMORY_FILE_PATH in \"env\" to \"~/memory.jsonl\", which is in the instance's own " \
	"home"

/* In the command's arguments and variables, the launcher replaces this with the private home, whose
 * path differs between users and nodes. */
#define SANDBOX_OWN_HOME "/<own-home>"

/* The entry of SANDBOX_HOMES that holds the installed packages. The sweep skips hidden names. */
#define SANDBOX_PACKAGES ".packages"
/* The subdirectory of a SANDBOX_PACKAGE that was its installer's HOME (package_home.h). */
#define SANDBOX_PACKAGE_HOME "home"

/* Landlock ABI versions that change what is enforced (landlock(7)). */
enum {
	SANDBOX_ABI_RENAME = 2,   /* Linux 5.19: files can be moved between directories */
	SANDBOX_ABI_TRUNCATE = 3, /* Linux 6.2 */
	SANDBOX_ABI_IOCTL = 5,    /* Linux 6.10 */
	SANDBOX_ABI_SCOPES = 6,   /* Linux 6.12: signals and abstract Unix sockets */
	SANDBOX_ABI_SOCKETS = 9,  /* Unix sockets in the file system */
};

/* Caches, and homes with nothing else, are deleted after this many days without use. */
enum { SANDBOX_HOME_RETENTION_DAYS = 7 };

/* A file in SANDBOX_HOMES with one line for each SANDBOX_WRITE path that has ever been granted,
 * except with SANDBOX_TRIAL. */
#define SANDBOX_WRITE_PATHS_FILE ".write-paths"

/* The items of a policy. Relative paths start at the node's working directory. */
enum sandbox_item {
	SANDBOX_ABI = 'a',           /* Landlock ABI version to use, at least 1 */
	SANDBOX_READ = 'r',          /* path that can be read and executed; repeatable */
	SANDBOX_WRITE = 'w',         /* path that can also be modified; repeatable */
	SANDBOX_PROTECT = 'p',       /* path that no grant includes; repeatable */
	SANDBOX_HUNG = 'H',          /* likewise, but canonical and not responding; repeatable */
	SANDBOX_HUNG_WRITABLE = 'X', /* likewise, and users control it; repeatable */
	SANDBOX_HUNG_NEEDED = 'N',   /* path of another item that is not responding; repeatable */
	SANDBOX_HIDE = 'x',          /* path that only an explicit grant includes; repeatable */
	SANDBOX_FOREIGN = 'f',       /* path that another upstream can read; repeatable */
	SANDBOX_PIN = 'P',           /* directory that no grant allows to be replaced; repeatable */
	SANDBOX_TRUST = 'c',         /* file or directory of CA certificates; repeatable */
	SANDBOX_IMPLICIT =
	    'b',             /* path that is granted like the command's installation; repeatable */
	SANDBOX_TASKS = 'T', /* RLIMIT_NPROC; optional */
	SANDBOX_OWNER_ID =
	    'O', /* whose disk quota the private directories count toward; optional */
	SANDBOX_VARIABLE = 'e',      /* NAME=VALUE for the command; repeatable */
	SANDBOX_USER_VARIABLE = 'U', /* likewise, but per user, so nothing is derived from it */
	SANDBOX_DIRECTORY = 'd',     /* working directory; optional */
	SANDBOX_MEMORY = 'm',        /* RLIMIT_DATA in bytes; optional */
	SANDBOX_NETWORK = 'n',       /* rule as in network.h; repeatable; the default if absent */
	SANDBOX_CLUSTER = 'g',       /* descriptor of the file in cluster_file.h; optional */
	SANDBOX_HOMES = 'o',         /* directory that holds all private directories */
	SANDBOX_HOME_ID = 'i',       /* name of this process's entry in it */
	/* Optional: the path from which the names of entries are derived. It is the first that
	 * SANDBOX_HOMES had, and is recorded there so that the names survive a move. */
	SANDBOX_ORIGIN = 'l',
	/* Optional: the Unix time in milliseconds at which an operator last removed the user. An
	 * entry from before that is replaced with an empty one. */
	SANDBOX_REMOVAL = 'R',
	SANDBOX_SERVER_NAME = 's', /* optional, for operators */
	SANDBOX_USER_NAME = 'u',   /* likewise */
	/* Optional, with any value: the process only tests a proposed change, and serves no user.
	 * Its SANDBOX_WRITE paths are not recorded, and its home expires when it exits. */
	SANDBOX_TRIAL = 'y',
	/* Optional, all or none: the directory of the owner's cgroup (cgroup.h), and its quotas of
	 * memory in bytes and of tasks. */
	SANDBOX_CGROUP = 'G',
	SANDBOX_CGROUP_MEMORY = 'M',
	SANDBOX_CGROUP_TASKS = 'Q',
	/* Optional: the canonical directory of a package in SANDBOX_HOMES, and its executable. That
	 * runs in place of the command, and can only read the directory. Without one, the command
	 * is an installer and can write it. */
	SANDBOX_PACKAGE = 'k',
	SANDBOX_PACKAGE_EXECUTABLE = 'K',
	/* Repeatable, for the host's settings of package managers (config/registries.h). */
	SANDBOX_HOME_FILE = 'F',     /* PATH=TEXT for package_home_put_file() */
	SANDBOX_HOME_VARIABLE = 'V', /* NAME=PATH in the home, unless the command has NAME */
	SANDBOX_SERVICE = 'S',       /* URL of a registry or proxy, which may be on this host */
	SANDBOX_CONCEAL = 'C',       /* like SANDBOX_HIDE, but users do not control it */
	SANDBOX_PACKER = 'z', /* optional, with any value: there is no command; see packer.h */
};

/* Return the Landlock ABI version that this process can use, but at most limit. Returns 0 if the
 * kernel lacks Landlock or seccomp filters, or if a system call filter denies them. */
unsigned sandbox_abi(unsigned limit);

/* Return NULL if this host can enforce the sandbox, or else a static text with the cause and its
 * fix. abi is the result of sandbox_abi(). */
const char *sandbox_host_problem(unsigned abi);

/* Move path, which is on the same file system, into an expired entry of the directory homes, so
 * that the next sweep deletes it from inside a sandbox. Does nothing on failure. Blocks on disk
 * I/O. */
void sandbox_discard(const char *homes, const char *path);

/* Run as the launcher: apply the policy in the environment, and execute argv[1] with the arguments
 * that follow. On failure, writes the cause to stderr and exits with a code from refusal.h. Without
 * argv[1] or SANDBOX_PACKER, deletes what has expired in SANDBOX_HOMES, and the entries of removed
 * users. It reads those from stdin, as lines with a SANDBOX_OWNER_ID, a space and a
 * SANDBOX_REMOVAL. */
[[noreturn]] void sandbox_launcher_main(char **argv);

#endif

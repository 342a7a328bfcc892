/* Stops the container of a `docker run` or `podman run` upstream.
 *
 * A container belongs to the engine, so killing the command does not stop it. Each command
 * therefore gets a unique label and a reaper: a process that waits for the command to exit, for any
 * reason, and then kills the containers with that label. The reaper outlives the node, and runs
 * the engine's client with the command's own options, environment and sandbox.
 *
 * A service manager may kill the reapers together with the node. Two more labels therefore name the
 * node and its process, and a reaper first kills what the node's earlier processes left.
 *
 * Nothing is removed here: the engine does that if the command has --rm. */
#ifndef UPSTREAM_PROCESS_CONTAINER_H
#define UPSTREAM_PROCESS_CONTAINER_H

#include "upstream/config/config.h"

/* argv[0] of the reaper, which is the node's own program. */
#define CONTAINER_REAPER "erlmcp-container-reaper"

/* Elements in the command lines below, including the final NULL. */
enum { CONTAINER_ARGV_SIZE = UPSTREAM_ARGS_MAX + 8 };

/* The command lines for one container. They point into this struct and the original command. */
struct container_run {
	char *argv[CONTAINER_ARGV_SIZE]; /* the command, with the label */
	char *reaper_argv[CONTAINER_ARGV_SIZE];
	char label_options[3][128]; /* instance, node and node process */
	char client_pid[24]; /* the caller writes the command's process ID here, in decimal */
};

/* If argv, which has at most UPSTREAM_ARGS_MAX words, runs a container, fill in run and return
 * true. The node's locked data_dir, which may be NULL, identifies it. With sandboxed, the reaper's
 * environment must be the policy for the launcher. HTTP thread only. */
bool container_run_prepare(struct container_run *run, char *const *argv, const char *data_dir,
                           bool sandboxed);

/* Run as the reaper, with container_run.reaper_argv. Reports a failure on stderr. */
[[noreturn]] void container_reaper_main(char **argv);

#endif

// Options of `cairn serve` that earlier releases had. They keep their effect, and the help doesn't
// list them. Each sets one limit, and overrides what follows from its successor.
//
// For the main thread.
#pragma once

#include <cstddef>

#include "server/settings/options.h"

namespace cairn::server {

struct ChargeQueueLimits;
struct GatewayOptions;
struct PoolLimits;

// Like add_serve_options(); they are written to ServeOptions::deprecated.
void add_deprecated_options(CLI::App& serve, ServeOptions& options);

// One line for each that was given.
void log_deprecated_options(const ServeOptions& options);

void apply_deprecated_options(const ServeOptions& options, GatewayOptions& gateway);
void apply_deprecated_options(const ServeOptions& options, PoolLimits& pool);
// `charges` is for one of `queues`, which share a limit.
void apply_deprecated_options(const ServeOptions& options, std::size_t queues,
                              ChargeQueueLimits& charges);

}  // namespace cairn::server

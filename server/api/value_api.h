// The routes that read, write, list and watch values, as JSON and as plain bytes.
//
// Pure functions for any thread. Conditions of writes become part of the command: the state machine
// decides them, in log order. Only a GET's conditions are decided here.
#pragma once

#include "server/api/exchange.h"

namespace cairn::server {

Decide decide_get;
Decide decide_put;
Decide decide_put_bytes;
Decide decide_delete;
Decide decide_list;
Decide decide_history;
Decide decide_watch;
Decide decide_events;
Decide decide_socket;  // GET /v1/stream

Render render_value;
Render render_bytes;
Render render_written;
Render render_deleted;
Render render_deleted_bytes;
Render render_list;
Render render_history;

// The error for an output whose status isn't ok.
void render_output_problem(const fsm::Output& output, Exchange& exchange);

// True if the value is too large and the response says so.
bool refuse_size(std::size_t value_bytes, const ApiOptions& options, Exchange& exchange);

// Cairn-Expire, Cairn-Lease, Cairn-Time and Cairn-By of the value that a get has found, for bodies
// that have no place for them.
void add_attribute_headers(const Operation& operation, HttpResponse& response);

// What to add to the error for a missing value; may be empty.
std::string_view missing_value_hint(const Exchange& exchange);

}  // namespace cairn::server

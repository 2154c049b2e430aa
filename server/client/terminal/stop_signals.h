// Lets a command that writes in steps finish the current one. For the main thread.
#pragma once

namespace cairn::client {

// From now on, the first SIGINT or SIGTERM only sets is_stop_requested(), so that the command can
// finish its request and report how far it got. A second one ends the process.
void defer_stop_signals();
// Any thread may call this one.
bool is_stop_requested();
// Ends the process with the deferred signal, if there was one, so that a shell script ends too.
void raise_deferred_signal();

}  // namespace cairn::client

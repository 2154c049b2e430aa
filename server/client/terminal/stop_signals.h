// Lets a command that writes in steps finish the current one. For any thread.
#pragma once

namespace cairn::client {

// From now on, a signal that would end the process only sets is_stop_requested(), so that the
// command can finish its request and report how far it got. That includes a lost terminal and a
// closed pipe. A second SIGINT, SIGTERM or SIGQUIT ends the process.
void defer_stop_signals();
// The same, but repeated signals don't end the process, and Ctrl-Z doesn't stop it.
void hold_stop_signals();
bool is_stop_requested();
// Ends the process with the first signal, if there was one, so that a shell script ends too.
void raise_deferred_signal();

}  // namespace cairn::client

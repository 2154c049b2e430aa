// Standard output and error, and the files of a command.
//
// For the main thread; blocks. SIGPIPE ends the command when the reader of standard output is gone,
// and SIGINT when the user presses Ctrl-C.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <sys/types.h>

#include "server/base/parse_result.h"
#include "server/client/api/exit_status.h"

namespace cairn::client {

// Keeps sockets and files from getting the number of a standard stream that is closed. Using that
// stream still fails.
void reserve_standard_streams();

bool is_terminal();

// Whether only a person sees what goes to this standard stream, so that it may show values that
// nobody has asked for. Anything else is a log, and so is the terminal of a CI job.
bool is_screen(int stream);

// If standard output is an empty file, as after `> FILE`, only its owner can read it from now on.
// Complains if that fails.
void make_new_output_private();

// "-", or another name for it, such as /dev/stdout.
bool is_standard_output(const std::string& path);

// Unbuffered, so that the reader of a stream gets each message at once. False, after complain(), if
// it failed.
bool print(std::string_view text);

// Returns `status`, or exit_refused if print() fails.
int printed(std::string_view text, int status = exit_done);

// One line on standard error. `reason` is printable.
void complain(const std::string& reason);

// "`what`: " and the text of errno.
std::string system_error(const std::string& what);

inline server::Error system_failure(const std::string& what) {
    return server::Error::unavailable(system_error(what));
}

// False, with errno, if it failed.
bool write_whole(int descriptor, std::string_view bytes);

// Makes `bytes` the content of a file that is open for writing. If the disk is too full for them,
// the old content stays. False, with errno, if it failed.
bool overwrite_file(int descriptor, std::string_view bytes);

// The mode for a new file with values. Only its owner can read it, unless the umask is to decide.
constexpr mode_t new_file_mode(bool uses_umask) {
    return uses_umask ? 0666 : 0600;
}

// Writes into the file, whatever its kind, so that it keeps its permissions and links. Returns an
// empty string, or what failed.
std::string write_file(const std::string& path, std::string_view bytes, bool uses_umask = false);

// The most that a command can send as one value, with this machine's memory.
std::size_t sendable_bytes_max();
// The same for the body of a transaction.
std::size_t transaction_bytes_max();

// A larger file is an error, and isn't read.
server::ParseResult<std::string> read_file(const std::string& path, std::size_t bytes_max);

// Reads the value of set and update, or the body of a transaction. The file "-" is standard input.
// Throws Failure with exit_usage, or with exit_refused for too large an input.
std::string read_value(const std::string& path, std::size_t bytes_max);

// Whether standard input and standard error are terminals.
bool can_prompt();
// Returns the user's line, or nullopt at the end of the input.
std::optional<std::string> prompt(std::string_view question);

// Asks a yes-or-no question, and reports a refusal. Without a terminal, the answer is no.
bool confirm_at_terminal(std::string_view question);

}  // namespace cairn::client

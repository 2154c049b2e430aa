// The program: reads the command line and does what it says.

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "fsm/values/name_hash.h"
#include "server/base/machine.h"
#include "server/base/random_number.h"
#include "server/program/allocator.h"
#include "server/program/app.h"
#include "server/program/command_line.h"
#include "server/tools/rclone.h"

int main(int argc, char** argv) {
    using cairn::server::CommandLineResult;
    const std::vector<std::string> arguments(argv + 1, argv + argc);
    // Everybody on the machine can read the original arguments, also those of forked processes.
    for (std::size_t at = 0; at < arguments.size(); ++at) {
        std::string word = arguments[at];
        if (const std::size_t kept = word.find(':') + 1; kept != 0) {
            if (word.starts_with("--user=") || (at > 0 && arguments[at - 1] == "--user")) {
                word.replace(kept, word.size(), word.size() - kept, '*');
            }
            cairn::server::hide_remote_options(word).copy(argv[at + 1], word.size());
        }
    }
    cairn::fsm::set_hash_secret({cairn::server::random_number(), cairn::server::random_number()});
    const CommandLineResult result = cairn::server::parse_command_line(
        arguments, cairn::server::process_environment(), cairn::server::usable_cpus());
    std::fputs(result.out.c_str(), stdout);
    std::fputs(result.err.c_str(), stderr);
    switch (result.action) {
        case CommandLineResult::Action::exit:
            return result.exit_status;
        case CommandLineResult::Action::client:
            return cairn::client::execute_and_report(*result.client);
        case CommandLineResult::Action::serve:
            break;
    }
    // A client that closes its socket is an error code of the write, not the end of the process.
    std::signal(SIGPIPE, SIG_IGN);
    cairn::server::refuse_huge_pages();
    return cairn::server::serve(result.options);
}

#include "server/client/processes/variables.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>

#include <unistd.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

// What Linux allows for NAME=value and its NUL.
constexpr std::size_t variable_bytes_max = std::size_t{128} << 10U;

constexpr std::array guarded_variable_starts{"LD_",         "BASH_",      "GLIBC_",    "MALLOC_",
                                             "CAIRN_",      "OPENSSL_",   "SSL_CERT_", "XDG_",
                                             "NPM_CONFIG_", "GIT_CONFIG", "GIT_SSH",   "GIT_SSL_"};
constexpr std::string_view guarded_variables =
    // the C library, shells and the tools that scripts run
    " PATH HOME SHELL TMPDIR GCONV_PATH LOCPATH NLSPATH HOSTALIASES LOCALDOMAIN RES_OPTIONS"
    " IFS ENV CDPATH SHELLOPTS BASHOPTS PS0 PS1 PS2 PS4 PROMPT_COMMAND ZDOTDIR"
    " EDITOR VISUAL PAGER BROWSER LESSOPEN SSH_ASKPASS GIT_DIR GIT_EXEC_PATH GIT_TEMPLATE_DIR"
    " GIT_ASKPASS GIT_EDITOR GIT_PAGER GIT_EXTERNAL_DIFF GIT_PROXY_COMMAND"
    // interpreters
    " PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONUSERBASE PYTHONWARNINGS PYTHONBREAKPOINT"
    " PYTHONINSPECT NODE_OPTIONS NODE_PATH PERL5OPT PERL5LIB PERL5DB PERLLIB RUBYOPT RUBYLIB"
    " GEM_PATH GEM_HOME BUNDLE_GEMFILE JAVA_TOOL_OPTIONS _JAVA_OPTIONS JDK_JAVA_OPTIONS JAVA_OPTS"
    " JAVA_HOME CLASSPATH DOTNET_STARTUP_HOOKS CORECLR_PROFILER_PATH PHPRC PHP_INI_SCAN_DIR"
    " LUA_INIT LUA_PATH LUA_CPATH ERL_FLAGS ERL_AFLAGS ERL_ZFLAGS"
    // the network
    " HTTP_PROXY HTTPS_PROXY ALL_PROXY CURL_CA_BUNDLE REQUESTS_CA_BUNDLE NODE_EXTRA_CA_CERTS"
    " NODE_TLS_REJECT_UNAUTHORIZED SSLKEYLOGFILE ";

// Editors add a line end to a file of one line, and some a byte order mark. Neither is part of
// the setting.
std::string_view without_editor_marks(std::string_view bytes) {
    constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
    if (bytes.find('\n') < bytes.size() - 1) {
        return bytes;
    }
    bytes.remove_prefix(bytes.starts_with(byte_order_mark) ? byte_order_mark.size() : 0);
    bytes.remove_suffix(bytes.ends_with("\r\n") ? 2 : bytes.ends_with('\n') ? 1 : 0);
    return bytes;
}

std::string variable_fault(const std::string& name, std::string_view bytes,
                           const std::vector<std::string>& allowed) {
    if (name.empty()) {
        return "can't be a variable: after the prefix, a name must be printable ASCII and not "
               "empty";
    }
    if (is_guarded_variable(name) && std::ranges::find(allowed, name) == allowed.end()) {
        return "would set " + name + ", which controls what programs load or trust; if you want " +
               "that, add --allow " + name;
    }
    if (bytes.find('\0') != std::string_view::npos) {
        return bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff")
                   ? "can't be a variable: its value is UTF-16; save the file as UTF-8"
                   : "can't be a variable: its value has a NUL byte";
    }
    if (name.size() + bytes.size() + 2 > variable_bytes_max) {
        return "can't be a variable: it has " + server::byte_size_text(bytes.size()) +
               ", and the limit is 128 KiB";
    }
    return "";
}

// Checked here, because a restart must not stop a command that can't be started again.
void check_environment_size(const Variables& variables, Faults& faults) {
    constexpr std::size_t arguments_bytes = 16'384;
    std::size_t bytes = arguments_bytes;
    for (char** inherited = environ; *inherited != nullptr; ++inherited) {
        bytes += std::strlen(*inherited) + 1 + sizeof(char*);
    }
    for (const auto& [name, value] : variables) {
        bytes += name.size() + value.size() + 2 + sizeof(char*);
    }
    if (const auto limit = static_cast<std::size_t>(::sysconf(_SC_ARG_MAX)); bytes > limit) {
        faults.add("the environment would have " + server::byte_size_text(bytes) +
                   ", and this system allows " + server::byte_size_text(limit));
    }
}

}  // namespace

std::string variable_name(std::string_view rest, bool keep_case) {
    std::string name;
    for (const char letter : rest) {
        if (letter < ' ' || letter > '~') {
            return "";
        }
        const char cased = keep_case ? letter : static_cast<char>(std::toupper(letter));
        name += std::isalnum(letter) != 0 ? cased : '_';
    }
    return name;
}

bool is_guarded_variable(std::string_view name) {
    const std::string capitals = variable_name(name, false);
    return guarded_variables.find(" " + capitals + " ") != std::string_view::npos ||
           std::ranges::any_of(guarded_variable_starts,
                               [&](const char* start) { return capitals.starts_with(start); });
}

Variables make_variables(const VariableOptions& options,
                         const std::map<std::string, std::string>& values, Faults& faults) {
    Variables variables;
    std::map<std::string, std::string> rests;  // by variable
    for (const auto& [rest, bytes] : values) {
        if (is_folder_marker(rest, bytes)) {
            continue;
        }
        const std::string name = variable_name(rest, options.keep_case);
        const std::string source = server::in_quotes(options.prefix + rest);
        if (const std::string fault = variable_fault(name, bytes, options.allowed_variables);
            !fault.empty()) {
            faults.add(source + " " + fault);
        } else if (const auto [first, is_new] = rests.emplace(name, rest); !is_new) {
            const bool differ_in_case =
                variable_name(first->second, true) != variable_name(rest, true);
            faults.add(server::in_quotes(options.prefix + first->second) + " and " + source +
                       " would both set " + name + "; rename or delete one" +
                       (differ_in_case ? ", or add --keep-case" : ""));
        } else {
            variables.emplace(name, without_editor_marks(bytes));
        }
    }
    check_environment_size(variables, faults);
    return variables;
}

}  // namespace cairn::client

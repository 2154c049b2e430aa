#include "server/client/processes/variables.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include <optional>
#include <set>

#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/predicate.hpp>
#include <unistd.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/documents/setting.h"
#include "server/client/documents/utf16.h"
#include "server/client/processes/spring_json.h"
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

// The styles of frameworks also guard these. Guarding them in the others would stop services.
constexpr std::array guarded_framework_starts{"CORECLR_",
                                              "COMPLUS_",
                                              "DOTNET_ROOT",
                                              "DOTNET_ADDITIONAL_DEPS",
                                              "DOTNET_SHARED_STORE",
                                              "DOTNET_DIAGNOSTICPORTS",
                                              "DOTNET_HOSTINGSTARTUP",
                                              "ASPNETCORE_HOSTINGSTARTUP",
                                              "LOADER_PATH",
                                              "LOADER_MAIN"};

bool is_framework(VariableStyle style) {
    return style == VariableStyle::dotnet || style == VariableStyle::spring;
}

// A shell expands ENV, and loads the file that it names. A word such as "production" runs no
// command, and leads into no other folder.
bool is_harmless(const std::string& name, std::string_view text) {
    return boost::iequals(name, "ENV") && std::ranges::all_of(text, [](unsigned char letter) {
               return std::isalnum(letter) != 0 || letter == '-' || letter == '_' || letter == ' ';
           });
}

std::optional<std::string> variable_fault(const std::string& name, std::string_view bytes,
                                          const VariableOptions& options) {
    const std::vector<std::string>& allowed = options.allowed_variables;
    if (name.empty()) {
        return options.style == VariableStyle::dotnet
                   ? "can't be a variable: after the prefix, a name must be printable and not "
                     "empty, without =, and without _ at the end of a folder"
                   : "can't be a variable: after the prefix, a name must be printable ASCII and "
                     "not empty";
    }
    if (is_guarded_variable(name, options.style) && !is_harmless(name, bytes) &&
        std::ranges::find(allowed, name) == allowed.end()) {
        return "would set " + name + ", which controls what programs load or trust; if you want " +
               "that, add --allow " + name;
    }
    if (bytes.contains('\0')) {
        return encoding_of(bytes) != Encoding::bytes
                   ? "can't be a variable: its value is UTF-16; save the file as UTF-8"
                   : "can't be a variable: its value has a NUL byte";
    }
    if (name.size() + bytes.size() + 2 > variable_bytes_max) {
        return "can't be a variable: it has " + server::byte_size_text(bytes.size()) +
               ", and the limit is 128 KiB";
    }
    return std::nullopt;
}

std::size_t environment_bytes(const Variables& variables) {
    constexpr std::size_t arguments_bytes = 16'384;
    std::size_t bytes = arguments_bytes;
    for (char** inherited = environ; *inherited != nullptr; ++inherited) {
        bytes += std::strlen(*inherited) + 1 + sizeof(char*);
    }
    for (const auto& [name, value] : variables) {
        bytes += name.size() + value.size() + 2 + sizeof(char*);
    }
    return bytes;
}

// .NET splits a variable at each __, and also takes a colon in a key as a separator.
std::string dotnet_name(std::string_view rest) {
    std::string name;
    for (const char letter : rest) {
        const bool separates = letter == '/' || letter == ':';
        const std::size_t underscores = name.size() - (name.find_last_not_of('_') + 1);
        if (letter == '=' || (separates && underscores % 2 == 1)) {
            return "";
        }
        name += separates ? std::string("__") : std::string(1, letter);
    }
    return server::printable(name) == name ? name : "";
}

class VariableMaker {
 public:
    VariableMaker(const VariableOptions& options, Variables in_file, Faults& faults)
        : options_(options), in_file_(std::move(in_file)), faults_(faults) {}

    void add_folder(const std::string& prefix, const ValuesByRest& values) {
        const std::set<std::string> overridden = taken_;
        for (const auto& [rest, bytes] : values) {
            const std::string key = key_of(variable_name(rest, options_.style));
            const std::string list_key = list_key_of(rest, key);
            if (is_folder_marker(rest, bytes) || overridden.contains(key) ||
                overridden.contains(list_key) || is_other_spelling(rest, overridden)) {
                continue;
            }
            if (options_.style == VariableStyle::spring) {
                taken_.insert(rest == key ? letters_of(rest) : property_of(rest));
            }
            taken_.insert({key, list_key});
            used_.emplace(rest, bytes);
            Document document;
            if (const DocumentNode* const list =
                    is_framework(options_.style) ? parse_list_value(bytes, document) : nullptr) {
                add_items(prefix + rest, rest, *list, overridden);
            } else {
                add(prefix + rest, rest, is_in_file(rest, bytes) ? bytes : flat_setting(bytes));
            }
        }
    }

    const ValuesByRest& used() const { return used_; }
    Variables take() { return std::move(variables_); }

 private:
    // Spring takes the variable DB_MAX_SIZE for any property with these letters. The space keeps
    // the result apart from other keys.
    static std::string letters_of(const std::string& rest) {
        std::string letters = " " + property_of(rest);
        std::erase(letters, '.');
        return letters;
    }

    bool is_other_spelling(const std::string& rest, const std::set<std::string>& taken) const {
        return options_.style == VariableStyle::spring && !taken.empty() &&
               (taken.contains(property_of(rest)) || taken.contains(letters_of(rest)));
    }

    bool is_in_file(const std::string& name, std::string_view text) const {
        const auto found = in_file_.find(name);
        return found != in_file_.end() && found->second == text;
    }

    // .NET ignores case.
    std::string key_of(const std::string& variable) const {
        return options_.style == VariableStyle::dotnet ? boost::to_upper_copy(variable) : variable;
    }

    // In properties, each item of a list is a value, such as hosts[0]. Others have their own `key`.
    std::string list_key_of(const std::string& rest, const std::string& key) const {
        const std::size_t open = rest.find('[');
        const bool is_item = options_.style == VariableStyle::spring && open != std::string::npos &&
                             rest.find_first_not_of("0123456789", open + 1) == rest.find(']', open);
        return is_item ? variable_name(rest.substr(0, open), options_.style) : key;
    }

    // Both frameworks read an empty list and null as an empty text.
    void add_items(const std::string& source, const std::string& rest, const DocumentNode& node,
                   const std::set<std::string>& overridden) {
        const bool is_table = node.kind == DocumentNode::Kind::table;
        for (std::size_t i = 0; i < node.members.size(); ++i) {
            const DocumentNode::Member& member = node.members[i];
            add_items(source, rest + "/" + (is_table ? member.key : std::to_string(i)),
                      *member.node, overridden);
        }
        if (node.members.empty() && !is_table &&
            !overridden.contains(key_of(variable_name(rest, options_.style)))) {
            add(source, rest, node.text);
        }
    }

    void add(const std::string& source, const std::string& rest, std::string_view text) {
        const std::string name =
            in_file_.contains(rest) ? rest : variable_name(rest, options_.style);
        if (const auto fault = variable_fault(name, text, options_);
            fault && !is_in_file(name, text)) {
            faults_.add(server::in_quotes(source) + " " + *fault);
        } else if (const auto [first, is_new] = sources_.emplace(key_of(name), source); !is_new) {
            // A file can have one setting both nested and with dots.
            if (const auto same = variables_.find(name);
                is_framework(options_.style) && same != variables_.end() && same->second == text) {
                return;
            }
            const bool differ_in_case = options_.style == VariableStyle::capitals &&
                                        variable_name(first->second, VariableStyle::keep_case) !=
                                            variable_name(source, VariableStyle::keep_case);
            faults_.add(server::in_quotes(first->second) + " and " + server::in_quotes(source) +
                        " would both set " + name + "; rename or delete one" +
                        (differ_in_case ? ", or add --keep-case" : ""));
        } else {
            variables_.emplace(name, text);
            taken_.insert(first->first);
        }
    }

    const VariableOptions& options_;
    const Variables in_file_;
    Faults& faults_;
    ValuesByRest used_;  // the values that nothing overrides
    Variables variables_;
    std::map<std::string, std::string> sources_;  // the names of values, by key_of()
    std::set<std::string> taken_;                 // the keys of variables and of whole lists
};

}  // namespace

std::string variable_name(std::string_view rest, VariableStyle style) {
    if (style == VariableStyle::dotnet) {
        return dotnet_name(rest);
    }
    const bool is_spring = style == VariableStyle::spring;
    std::string name;
    for (const char letter : rest) {
        if (letter < ' ' || letter > '~') {
            return "";
        }
        if (std::isalnum(letter) != 0) {
            name += style == VariableStyle::keep_case ? letter
                                                      : static_cast<char>(std::toupper(letter));
        } else if (!is_spring ||
                   (letter != '-' && letter != ']' && !name.empty() && !name.ends_with('_'))) {
            name += '_';
        }
    }
    return name;
}

bool is_guarded_variable(std::string_view name, VariableStyle style) {
    const std::string capitals = variable_name(name, VariableStyle::capitals);
    // Only a name that isn't printable ASCII has no capitals.
    const auto is_start = [&](const char* start) {
        return capitals.empty() ? boost::istarts_with(name, start) : capitals.starts_with(start);
    };
    return guarded_variables.contains(" " + capitals + " ") ||
           std::ranges::any_of(guarded_variable_starts, is_start) ||
           (is_framework(style) && std::ranges::any_of(guarded_framework_starts, is_start));
}

Variables make_variables(const VariableOptions& options, const std::vector<ValuesByRest>& folders,
                         Faults& faults) {
    VariableMaker maker(options, {}, faults);
    for (std::size_t i = 0; i < folders.size(); ++i) {
        maker.add_folder(options.prefixes[i], folders[i]);
    }
    Variables variables = maker.take();
    // This is checked here, because a restart must not stop a command that can't be started again.
    const std::size_t bytes = environment_bytes(variables);
    if (const auto limit = static_cast<std::size_t>(::sysconf(_SC_ARG_MAX)); bytes > limit) {
        faults.add("the environment would have " + server::byte_size_text(bytes) +
                   ", and this system allows " + server::byte_size_text(limit));
    } else if (options.style == VariableStyle::spring && faults.empty()) {
        add_spring_json(maker.used(), options.command, std::min(limit - bytes, variable_bytes_max),
                        variables, faults);
    }
    return variables;
}

Variables make_file_variables(const VariableOptions& options,
                              const std::vector<ValuesByRest>& folders, Variables in_file,
                              Faults& faults) {
    VariableMaker maker(options, std::move(in_file), faults);
    for (std::size_t i = 0; i < folders.size(); ++i) {
        maker.add_folder(options.prefixes[i], folders[i]);
    }
    return maker.take();
}

}  // namespace cairn::client

#include "server/settings/environment.h"

#include <algorithm>
#include <set>
#include <string_view>

#include <CLI/CLI.hpp>
#include <unistd.h>

#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/settings/options.h"

namespace cairn::server {
namespace {

constexpr std::string_view variable_prefix = "CAIRN_";
constexpr std::size_t variable_name_bytes_max = 100;

std::set<std::string> known_variables(const CLI::App& program) {
    // The token and the password have no option. The others are for the commands of `lock` and
    // `watch --exec`, and for deploy/up.
    std::set<std::string> known = {"CAIRN_TOKEN",     "CAIRN_LOCK_INDEX", "CAIRN_NAME",
                                   "CAIRN_INDEX",     "CAIRN_DELETED",    "CAIRN_PARENT",
                                   "CAIRN_STATE_DIR", "CAIRN_PASSWORD",   "CAIRN_PARENT_TOKEN"};
    for (const CLI::App* command : program.get_subcommands([](const CLI::App*) { return true; })) {
        for (const CLI::Option* option : command->get_options()) {
            known.insert(variable_of(*option));
        }
    }
    return known;
}

// Kubernetes sets these in every pod, for each Service whose name begins with "cairn".
bool is_service_link(const std::string& name) {
    return name.ends_with("_PORT") || name.contains("_PORT_") || name.ends_with("_SERVICE_HOST");
}

// Returns their names, cut to the length that a message shows.
std::vector<std::string> unknown_variables(const CLI::App& program,
                                           const Environment& environment) {
    const std::set<std::string> known = known_variables(program);
    std::vector<std::string> names;
    for (const auto& [name, text] : environment) {
        if (name.starts_with(variable_prefix) && !text.empty() && !known.contains(name) &&
            !is_service_link(name)) {
            names.push_back(name.substr(0, variable_name_bytes_max));
        }
    }
    return names;
}

// What to do about the variable, or an empty string if it resembles nothing that `command` takes.
// Only with `allows_suffix` does CAIRN_ETCD_VERSION resemble CAIRN_ETCD.
std::string advice_for(const std::string& name, const CLI::App& command,
                       const Environment& environment, bool allows_suffix = true) {
    std::vector<std::string> endings;
    if (command.get_option_no_throw("--token-file") != nullptr) {
        endings.emplace_back("TOKEN");
    }
    for (const CLI::Option* option : command.get_options()) {
        if (const std::string variable = variable_of(*option); !variable.empty()) {
            endings.push_back(variable.substr(variable_prefix.size()));
        } else if (option->nonpositional() && environment_name(option->get_single_name()) == name) {
            return "use --" + option->get_single_name();
        }
    }
    const std::string typed = name.substr(variable_prefix.size());
    const bool is_admin = typed.starts_with("ADMIN_");  // a node without its token is open
    // Short names differ from each other by few letters.
    std::string meant =
        nearest_word(typed, endings, std::min<std::size_t>((typed.size() + 1) / 3, 2));
    if (meant.empty()) {  // such as CAIRN_CA_FILE, CAIRN_CACERT and CAIRN_DATA
        for (const std::string& ending : endings) {
            if ((allows_suffix && typed.starts_with(ending + "_")) || typed == ending + "_FILE" ||
                typed == ending + "CERT" || ending.starts_with(typed + "_") ||
                (is_admin && ending == "ADMIN_TOKEN_FILE")) {
                meant = ending;
                break;
            }
        }
    }
    const std::string variable = std::string(variable_prefix) + meant;
    return meant.empty() || environment.contains(variable) ? "" : "did you mean " + variable + "?";
}

}  // namespace

Environment process_environment() {
    Environment environment;
    for (char* const* entry = environ; *entry != nullptr; ++entry) {
        const std::string_view text = *entry;
        const std::size_t equals = text.find('=');
        const bool is_home = text.starts_with("HOME=") || text.starts_with("XDG_CONFIG_HOME=");
        if ((is_home || text.starts_with(variable_prefix)) && equals != std::string_view::npos) {
            environment.emplace(text.substr(0, equals), text.substr(equals + 1));
        }
    }
    return environment;
}

std::string variable_text(const Environment& environment, const std::string& name) {
    const auto found = environment.find(name);
    if (found == environment.end()) {
        return {};
    }
    return found->second.substr(0, found->second.find_last_not_of("\r\n") + 1);
}

std::string variable_of(const CLI::Option& option) {
    std::string name = environment_name(option.get_single_name());
    return !option.get_description().contains("[" + name) ? std::string() : name;
}

void set_option(CLI::Option& option, const std::vector<std::string>& texts,
                const std::string& source) {
    if (option.count() > 0 || texts.empty()) {
        return;
    }
    try {
        option.add_result(texts);
        option.run_callback();
    } catch (const CLI::ArgumentMismatch&) {
        throw CLI::ValidationError(source, "given more than once");
    } catch (const CLI::ConversionError&) {
        throw CLI::ValidationError(source, in_quotes(texts.front()) + " is not true or false");
    } catch (const CLI::ValidationError& error) {
        const std::string reason = error.what();  // "--id: "x" is not…"
        throw CLI::ValidationError(source, reason.substr(option.get_name().size() + 2));
    }
}

void read_variables(CLI::App& command, const Environment& environment) {
    for (CLI::Option* option : command.get_options()) {
        const std::string name = variable_of(*option);
        if (const std::string text = variable_text(environment, name); !text.empty()) {
            set_option(*option, {text}, name);
        }
    }
}

std::vector<std::string> variable_warnings(const CLI::App& program, const CLI::App& command,
                                           const Environment& environment, bool reports_all) {
    std::vector<std::string> warnings;
    for (const std::string& name : unknown_variables(program, environment)) {
        const std::string advice = advice_for(name, command, environment);
        if (reports_all || !advice.empty()) {
            warnings.push_back("ignoring the unknown variable " + printable(name) +
                               (advice.empty() ? "" : "; " + advice));
        }
    }
    return warnings;
}

void reject_misspelled_variables(const CLI::App& program, const CLI::App& command,
                                 const Environment& environment) {
    Environment set_options;
    for (const CLI::Option* option : command.get_options()) {
        if (option->count() > 0) {
            set_options.emplace(variable_of(*option), "");
        }
    }
    for (const std::string& name : unknown_variables(program, environment)) {
        if (const std::string advice = advice_for(name, command, set_options, false);
            !advice.empty()) {
            throw CLI::ValidationError(printable(name),
                                       "correct or unset this unknown variable; " + advice);
        }
    }
}

}  // namespace cairn::server

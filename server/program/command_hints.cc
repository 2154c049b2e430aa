#include "server/program/command_hints.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include <CLI/CLI.hpp>

#include "server/base/address.h"
#include "server/base/endpoint.h"
#include "server/base/nearest_word.h"
#include "server/program/arguments.h"
#include "server/program/command_habits.h"

namespace cairn::server {
namespace {

using Words = std::vector<std::string>;

// More are no slip of the hand.
constexpr std::size_t guessed_words_max = 100;

// A command line in its parts.
struct Draft {
    const CLI::App* command = nullptr;
    Words path;  // such as "members", "add"
    Words operands;
    Words options;           // with their values
    Words program;           // what `lock` and others run
    bool has_typo = false;   // in `path`
    bool is_consul = false;  // it started with `kv`
    bool is_dry_run = false;
    bool is_recursive = false;
    bool means_folder = false;  // as rm -r does, and not any prefix
    std::string advice;

    bool is(std::string_view name) const { return path.size() == 1 && path.front() == name; }
    bool has(std::string_view option) const {
        return std::ranges::find(options, option) != options.end();
    }
};

Words parts_of(std::string_view text, char separator) {
    return text.empty() ? Words() : CLI::detail::split(std::string(text), separator);
}

bool is_among(const std::string& word, std::string_view alternatives) {
    const Words all = parts_of(alternatives, '|');
    return std::ranges::find(all, word) != all.end();
}

bool is_digits(std::string_view text) {
    return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

// "ttl" of "--ttl=30s".
std::string bare_name(const std::string& word) {
    const std::string name = word.substr(0, word.find('='));
    return name.substr(std::min(name.find_first_not_of('-'), name.size()));
}

// Short words differ from each other by few letters, so they may have one wrong or two swapped.
std::string typo_of(const std::string& typed, const Words& words) {
    std::string near = nearest_word(typed, words);
    if (typed.size() > 5 || std::ranges::is_permutation(typed, near)) {
        return near;
    }
    return typed.size() > 1 ? nearest_word(typed, words, 1) : "";
}

const CLI::Option* option_meant(const CLI::App& command, const std::string& word) {
    const std::string name = bare_name(word);
    if (const CLI::Option* own =
            command.get_option_no_throw((name.size() == 1 ? "-" : "--") + name)) {
        return own;
    }
    for (const Habit& habit : option_habits) {
        const CLI::Option* own = command.get_option_no_throw("--" + std::string(habit.meant));
        if (own != nullptr && is_among(name, habit.typed)) {
            return own;
        }
    }
    Words names;
    for (const CLI::Option* option : command.get_options()) {
        if (option->nonpositional() && !option->get_group().empty()) {  // not deprecated
            names.push_back(option->get_single_name());
        }
    }
    const std::string near = typo_of(name, names);
    return near.empty() ? nullptr : command.get_option_no_throw("--" + near);
}

bool takes_word(const CLI::Option* option) {
    return option != nullptr && option->get_items_expected_max() > 0;
}

// How many words before the command are options. They are those of a client, such as `get`.
std::ptrdiff_t count_leading_options(const CLI::App& program, const Words& words) {
    const CLI::App& client = *find_command(program, "get");
    std::size_t count = 0;
    while (count < words.size() && is_option_word(words[count])) {
        const std::string& word = words[count];
        const bool has_value = takes_word(option_meant(client, word)) ||
                               is_among(bare_name(word), format_options) || is_secret_option(word);
        count += has_value && word.find('=') == std::string::npos ? 2 : 1;
    }
    return static_cast<std::ptrdiff_t>(std::min(count, words.size()));
}

// Returns whether the words began with one of the habit's phrases.
bool replace_phrase(const Habit& habit, Words& words) {
    for (const std::string& alternative : parts_of(habit.typed, '|')) {
        const Words phrase = parts_of(alternative, ' ');
        const auto [phrase_end, end] =
            std::ranges::mismatch(phrase, words, [](const auto& known, const auto& typed) {
                return known == CLI::detail::to_lower(typed);
            });
        if (phrase_end == phrase.end()) {
            const Words meant = parts_of(habit.meant, ' ');
            words.insert(words.erase(words.begin(), end), meant.begin(), meant.end());
            return true;
        }
    }
    return false;
}

// Takes the command off the front of the words. False if there is none.
bool take_command(const CLI::App& program, Words& words, Draft& draft) {
    draft.is_consul = !words.empty() && CLI::detail::to_lower(words.front()) == "kv";
    for (const Habit& habit : command_habits) {
        replace_phrase(habit, words);
    }
    const std::string first = words.empty() ? "" : CLI::detail::to_lower(words.front());
    for (const Habit& habit : command_advice) {
        if (is_among(first, habit.typed)) {
            draft.advice = habit.meant;
            return false;
        }
    }
    if (first == "setex" && words.size() == 4) {
        words = {"set", words[1], words[3], "--ttl", words[2]};
    }
    draft.command = &program;
    while (!words.empty() && !is_option_word(words.front())) {
        const CLI::App* const exact =
            find_command(*draft.command, CLI::detail::to_lower(words.front()));
        const CLI::App* const next =
            exact != nullptr
                ? exact
                : find_command(*draft.command, nearest_command(*draft.command, words.front()));
        if (next == nullptr) {
            break;
        }
        draft.has_typo = draft.has_typo || exact == nullptr;
        draft.command = next;
        draft.path.push_back(next->get_name());
        words.erase(words.begin());
    }
    return !draft.path.empty();
}

// Adds the unit, host or port that the value lacks.
std::string value_meant_for(const CLI::Option& option, const std::string& value) {
    const std::string type = option.get_type_name();
    if (type == "DURATION" && is_digits(value)) {
        return value + "s";
    }
    if (type != "HOST:PORT" || value.empty()) {
        return value;
    }
    if (const std::string port = value.substr(value.starts_with(':') ? 1 : 0); is_digits(port)) {
        return "127.0.0.1:" + port;
    }
    const std::string& name = option.get_single_name();
    if (name != "endpoint" && name != "join" && value.starts_with("http://")) {
        const ParseResult<Endpoint> url = parse_endpoint(value);
        return url ? url->address.text() : value;
    }
    const char* const port = name.ends_with("raft")   ? ":7080"
                             : name.ends_with("etcd") ? ":2379"
                                                      : ":8080";
    return value.find_first_of(":,") == std::string::npos ? value + port : value;
}

// Takes words[at] and its value, and leaves `at` on the last of them. False if it is unknown.
bool take_option(const Words& words, std::size_t& at, Draft& draft) {
    const std::string& word = words[at];
    const std::string name = bare_name(word);
    const std::size_t equals = word.find('=');
    const bool is_joined = equals != std::string::npos;
    const bool has_value = is_joined || at + 1 < words.size();
    const std::string value = is_joined ? word.substr(equals + 1) : has_value ? words[at + 1] : "";
    const bool is_own = draft.command->get_option_no_throw(word.substr(0, equals)) != nullptr;
    const CLI::Option* const option = option_meant(*draft.command, word);
    if (!is_own && is_secret_option(word)) {
        if (draft.command->get_option_no_throw("--token-file") != nullptr) {
            draft.advice = "put the token into CAIRN_TOKEN, or use --token-file";
        }
        return false;
    }
    if (is_among(name, recursive_options) && !(is_own && takes_word(option))) {
        draft.is_recursive = draft.is_recursive || !is_joined || value != "false";
        draft.means_folder = name != "prefix";
        if (is_joined && value != "true" && value != "false") {
            draft.operands.push_back(value);
        }
    } else if (!is_own && is_among(name, format_options) && value == "json") {
        draft.options.emplace_back("--json");
        at += is_joined ? 0 : 1;
    } else if (draft.is("get") && (name == "keys" || name == "keys-only")) {
        draft.is_recursive = true;
        draft.options.emplace_back("--keys-only");
    } else if (option != nullptr && option->check_name("--dry-run") && !is_joined) {
        draft.is_dry_run = true;
    } else if (takes_word(option) && has_value) {
        draft.options.push_back("--" + option->get_single_name());
        draft.options.push_back(value_meant_for(*option, value));
        at += is_joined ? 0 : 1;
    } else if (option != nullptr && !takes_word(option)) {
        draft.options.push_back("--" + option->get_single_name() + (is_joined ? "=" + value : ""));
    } else {
        return is_among(name, needless_options);
    }
    return true;
}

// Sorts the words after the command. False if one of them makes no sense.
bool take_arguments(const Words& words, Draft& draft) {
    const auto operands = draft.command->get_options(
        [](const CLI::Option* option) { return !option->nonpositional(); });
    const bool runs_program = !operands.empty() && operands.back()->check_name("COMMAND");
    bool has_dashes = false;
    for (std::size_t at = 0; at < words.size(); ++at) {
        if (!has_dashes && draft.program.empty() && words[at] == "--") {
            has_dashes = true;
        } else if (!has_dashes && draft.program.empty() && is_option_word(words[at])) {
            if (!take_option(words, at, draft)) {
                return false;
            }
        } else if (words[at] == "--" && runs_program && !has_dashes) {
            return false;  // too many words before the command
        } else {
            const bool is_program = runs_program && draft.operands.size() + 1 >= operands.size();
            if (runs_program && has_dashes && !is_program && !words[at].starts_with('-')) {
                return false;  // too few words before the command
            }
            (is_program ? draft.program : draft.operands).push_back(words[at]);
        }
    }
    return true;
}

// The names and values of `set NAME=VALUE…`. Empty for anything else.
std::vector<Words> assignments_of(const Draft& draft) {
    std::vector<Words> pairs;
    for (const std::string& operand : draft.operands) {
        const std::size_t equals = operand.find('=');
        if (equals == std::string::npos) {
            return {};
        }
        pairs.push_back({operand.substr(0, equals), operand.substr(equals + 1)});
    }
    // Two operands are a name and its value, whatever they contain.
    const bool sets = (draft.is("set") || draft.is("update")) && !draft.has("--file");
    return sets && pairs.size() != 2 ? pairs : std::vector<Words>();
}

// Consul reads the value "@FILE" from that file, and "-" from standard input. False if the hint
// could store something else than was meant.
bool mend_value_source(Draft& draft) {
    Words& operands = draft.operands;
    const auto is_source = [](const std::string& word) {
        return word == "-" || word.starts_with('@');
    };
    const auto file_of = [](const std::string& word) -> std::string {
        return word == "-" ? word : word == "@-" ? "./-" : word.substr(1);
    };
    if (draft.is("import") && draft.is_consul && !operands.empty() && is_source(operands[0])) {
        operands[0] = file_of(operands[0]);
        return !operands[0].empty();
    }
    if ((!draft.is("set") && !draft.is("update")) || operands.empty()) {
        return true;
    }
    if (draft.is_consul && operands.size() == 2 && is_source(operands[1])) {
        draft.options.insert(draft.options.begin(), {"--file", file_of(operands[1])});
        operands.pop_back();
        return true;
    }
    if (operands.size() == 2 && operands[1] == "-") {
        return true;
    }
    const std::size_t value_at = operands.size() > 2 && operands[1] == "=" ? 2 : 1;
    return (operands.size() <= value_at || !is_source(operands[value_at])) &&
           std::ranges::none_of(assignments_of(draft),
                                [&](const Words& pair) { return is_source(pair[1]); });
}

// The options of Redis's SET, and a value of several words without quotes.
void mend_set(Draft& draft) {
    Words& operands = draft.operands;
    if (operands.size() == 3 && operands[1] == "=") {
        operands.erase(operands.begin() + 1);
    }
    while (operands.size() > 2) {
        const std::string last = CLI::detail::to_lower(operands.back());
        const std::string before = CLI::detail::to_lower(operands[operands.size() - 2]);
        if (operands.size() > 3 && is_among(before, "ex|px") && is_digits(last)) {
            draft.options.insert(draft.options.end(),
                                 {"--ttl", last + (before == "ex" ? "s" : "ms")});
            operands.pop_back();
        } else if (last == "nx" || last == "keepttl") {
            draft.options.emplace_back(last == "nx" ? "--create" : "--keep-expiry");
        } else if (last == "xx") {
            draft.path = {"update"};
        } else {
            operands = {operands[0],
                        CLI::detail::join(Words(operands.begin() + 1, operands.end()), " ")};
            return;
        }
        operands.pop_back();
    }
}

// The host of HOST:PORT, of a URL, or of ID=HOST:PORT as in --initial-cluster.
std::optional<std::string> host_before_port(const std::string& text) {
    const ParseResult<Endpoint> endpoint = parse_endpoint(text.substr(text.find('=') + 1));
    return endpoint ? std::optional(endpoint->address.host) : std::nullopt;
}

void mend_certs(Draft& draft) {
    Words& operands = draft.operands;
    const auto is_address = [](const std::string& text) {
        return host_before_port(text.substr(0, text.find(','))) ||
               (parse_host(text) && Address{text, 0}.is_ip());
    };
    if (!operands.empty() && (is_address(operands[0]) || operands == Words{"localhost"})) {
        operands.insert(operands.begin(), "certs");
    }
    Words mended;
    for (const std::string& operand : operands) {
        Words hosts = parts_of(operand, ',');
        // Addresses with ports are a list of servers, and not the names of one.
        const bool is_list = std::ranges::all_of(
            hosts, [](const std::string& host) { return host_before_port(host).has_value(); });
        for (std::string& host : hosts) {
            host = host_before_port(host).value_or(host);
        }
        for (const std::string& server : is_list ? hosts : Words{CLI::detail::join(hosts, ",")}) {
            if (mended.empty() ||
                std::find(mended.begin() + 1, mended.end(), server) == mended.end()) {
                mended.push_back(server);
            }
        }
    }
    operands = mended;
}

void mend_operands(Draft& draft) {
    Words& operands = draft.operands;
    if (draft.is("get") && draft.is_recursive) {
        draft.path = {"list"};
    }
    // Redis's KEYS app/*
    if ((draft.is("list") || draft.is_recursive) && operands.size() == 1 &&
        operands[0].ends_with('*')) {
        operands[0].pop_back();
    }
    // `rm -r app` must not delete "apple".
    for (std::string& name : operands) {
        name += draft.is("delete") && draft.means_folder && !name.empty() && !name.ends_with('/')
                    ? "/"
                    : "";
    }
    if (draft.is("list")) {
        std::erase(operands, "");
    } else if (draft.is_recursive && !draft.is("export") && !draft.is("usage")) {
        draft.options.emplace_back("--prefix");
    }
    if (draft.is("set") || draft.is("update")) {
        mend_set(draft);
    } else if ((draft.is("import") || draft.is("export")) && operands.size() == 2) {
        draft.options.insert(draft.options.end(),
                             {draft.is("import") ? "--prefix" : "--dir", operands.back()});
        operands.pop_back();
    } else if (draft.is("certs")) {
        mend_certs(draft);
    } else if (draft.path == Words{"members", "add"} && operands.size() == 1) {
        operands = parts_of(operands[0], '=');
    }
}

// Turns a command that destroys data into its dry run. False if it must not be shown.
bool make_harmless(Draft& draft) {
    if (draft.has_typo && !is_among(draft.path.back(), reading_commands)) {
        return false;
    }
    const bool destroys =
        is_among(draft.path.back(), destructive_commands) ||
        std::ranges::any_of(draft.options, [](const std::string& word) {
            return is_option_word(word) && is_among(bare_name(word), destructive_options);
        });
    if (destroys || draft.is_dry_run) {
        draft.options.emplace_back("--dry-run");
    }
    return !destroys ||
           (draft.is("delete") ? draft.has("--prefix")
                               : draft.command->get_option_no_throw("--dry-run") != nullptr);
}

// `get` and `delete` take one name each.
std::vector<Words> operands_per_command(const Draft& draft) {
    if (draft.is("delete") && std::ranges::count(draft.operands, "") > 0) {
        return {};  // no command deletes everything
    }
    if ((!draft.is("get") && !draft.is("delete")) || draft.operands.empty()) {
        return {draft.operands};
    }
    std::vector<Words> all;
    for (const std::string& name : draft.operands) {
        all.push_back({name});
    }
    return all;
}

Words words_of(const Draft& draft, const Words& operands) {
    Words words = draft.path;
    const auto add = [&words](const Words& more) {
        words.insert(words.end(), more.begin(), more.end());
    };
    const bool needs_dashes =
        std::ranges::any_of(operands, is_option_word) || std::ranges::count(operands, "--") > 0;
    add(needs_dashes ? Words() : operands);
    add(draft.options);
    add(needs_dashes || !draft.program.empty() ? Words{"--"} : Words());
    add(needs_dashes ? operands : Words());
    add(draft.program);
    return words;
}

}  // namespace

std::string nearest_command(const CLI::App& parent, const std::string& word) {
    Words names;
    for (const CLI::App* command : parent.get_subcommands([](const CLI::App*) { return true; })) {
        names.push_back(command->get_name());
    }
    if (parent.get_parent() == nullptr) {
        names.insert(names.end(), {"help", "version"});
    }
    const std::string lower = CLI::detail::to_lower(word);
    const CLI::App* const same = find_command(parent, lower);
    const std::string near = same != nullptr ? same->get_name() : typo_of(lower, names);
    return is_among(near, destructive_commands) ? "" : near;
}

CommandHint guess_command(const CLI::App& program, const Words& arguments) {
    if (arguments.empty() || arguments.size() > guessed_words_max) {
        return {};
    }
    if (arguments.size() == 1 && is_among(arguments[0], "-v|-V|-version")) {
        return {.commands = {{"version"}}};
    }
    const auto command = arguments.begin() + count_leading_options(program, arguments);
    const Words leading(arguments.begin(), command);
    Words words(command, arguments.end());
    Draft draft;
    if (!take_command(program, words, draft)) {
        return {.advice = draft.advice};
    }
    // Only `update` has a condition on the index.
    if (draft.is("set") && std::ranges::any_of(words, [](const std::string& word) {
            return is_option_word(word) &&
                   is_among(bare_name(word), "index|modify-index|prev-index");
        })) {
        draft.path = {"update"};
        draft.command = find_command(program, "update");
    }
    if (!take_arguments(words, draft)) {
        return {.advice = draft.advice};
    }
    for (std::size_t at = 0; at < leading.size(); ++at) {
        if (!take_option(leading, at, draft)) {
            return {.advice = draft.advice};
        }
    }
    if (!mend_value_source(draft)) {
        return {};
    }
    const std::vector<Words> pairs = assignments_of(draft);
    if (!pairs.empty()) {
        draft.operands.clear();
    }
    mend_operands(draft);
    if (!make_harmless(draft)) {
        return {.advice = draft.has_typo
                              ? ""
                              : "see cairn " + CLI::detail::join(draft.path, " ") + " --help"};
    }
    CommandHint hint;
    for (const Words& operands : pairs.empty() ? operands_per_command(draft) : pairs) {
        hint.commands.push_back(words_of(draft, operands));
    }
    return hint;
}

}  // namespace cairn::server

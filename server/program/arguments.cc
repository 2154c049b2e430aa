#include "server/program/arguments.h"

#include <algorithm>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include <CLI/CLI.hpp>

#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/settings/operand_list.h"

namespace cairn::server {
namespace {

// "-", negative numbers and text such as "-----BEGIN" are no options.
bool is_option_word(const std::string& word) {
    const std::size_t dashes = word.find_first_not_of('-');
    if (dashes != 1 && dashes != 2) {
        return false;
    }
    const auto first = static_cast<unsigned char>(word[dashes]);
    return first > '!' && (dashes == 2 || first < '0' || first > '9');
}

// Short words differ from each other by few letters, so they may have one wrong or two swapped.
std::string typo_of(const std::string& typed, const std::vector<std::string>& words) {
    std::string near = nearest_word(typed, words);
    if (typed.size() > 5 || std::ranges::is_permutation(typed, near)) {
        return near;
    }
    return typed.size() > 1 ? nearest_word(typed, words, 1) : "";
}

std::string nearest_command(const CLI::App& parent, const std::string& word) {
    std::vector<std::string> names;
    for (const CLI::App* command : parent.get_subcommands([](const CLI::App*) { return true; })) {
        names.push_back(command->get_name());
    }
    if (parent.get_parent() == nullptr) {
        names.insert(names.end(), {"help", "version"});
    }
    // "undelete" and "unset" are close to their opposites.
    const std::string near = typo_of(word, names);
    return word == "un" + near ? "" : near;
}

std::string nearest_option(const CLI::App& command, const std::string& name) {
    std::vector<std::string> names;
    for (const CLI::Option* option : command.get_options()) {
        if (option->nonpositional()) {
            names.push_back(option->get_single_name());
        }
    }
    const std::string near = typo_of(name.substr(name.find_first_not_of('-')), names);
    return near.empty() ? "" : "--" + near;
}

// "--ttl" of "--ttl=30s", and "-o" of "-oFILE".
std::string option_name_of(const std::string& word) {
    return word.substr(0, word.starts_with("--") ? word.find('=') : 2);
}

// Null if `command` has no such option.
const CLI::Option* option_of(const CLI::App& command, const std::string& word) {
    const CLI::Option* const option = command.get_option_no_throw(option_name_of(word));
    // "-hello" is not -h.
    const bool is_glued = !word.starts_with("--") && word.size() > 2;
    return option != nullptr && is_glued && option->get_items_expected_max() == 0 ? nullptr
                                                                                  : option;
}

bool takes_next_word(const CLI::Option& option, const std::string& word) {
    return option.get_items_expected_max() > 0 && word == option_name_of(word);
}

class ArgumentSorter {
 public:
    explicit ArgumentSorter(const CLI::App& program) : program_(program), command_(&program) {}

    SortedArguments sort(const std::vector<std::string>& arguments) &&;

 private:
    // Returns the other words.
    std::vector<std::string> take_path(std::span<const std::string> words);
    void take_words(std::span<const std::string> words);
    // Takes words[0], and returns how many more it has taken.
    std::size_t take_option(std::span<const std::string> words);
    // `missing` are the operands before COMMAND that are still to come, and `words` follow "--".
    void check_operands_after_dashes(std::span<const CLI::Option* const> missing,
                                     std::span<const std::string> words);
    void note_unexpected(const std::string& word);
    void note_fault(std::string fault, std::string nearest = {});

    const CLI::App& program_;
    const CLI::App* command_;
    SortedArguments sorted_;
    std::vector<std::string> options_;  // with their values
    std::vector<std::string> operands_;
    std::set<const CLI::Option*> given_;
    std::optional<std::string> script_;  // the value of --exec
    bool has_unknown_command_ = false;
    std::string question_;  // "--help" or "--version", which make the other words irrelevant
};

SortedArguments ArgumentSorter::sort(const std::vector<std::string>& arguments) && {
    take_words(take_path(arguments));
    std::vector<std::string>& words = sorted_.for_parser;
    words = sorted_.path;
    if (!question_.empty() && !(has_unknown_command_ && sorted_.path.empty())) {
        sorted_.validity = Expected<>();
        words.push_back(question_);
    } else {
        words.insert(words.end(), options_.begin(), options_.end());
        words.insert(words.end(), operands_.empty() ? 0 : 1, "--");
        words.insert(words.end(), operands_.begin(), operands_.end());
    }
    std::ranges::reverse(words);
    return std::move(sorted_);
}

std::vector<std::string> ArgumentSorter::take_path(std::span<const std::string> words) {
    // The options that all clients have can stand before the command.
    const CLI::App& client = *find_command(program_, "status");
    std::vector<std::string> others;
    while (!words.empty() &&
           !command_->get_subcommands([](const CLI::App*) { return true; }).empty()) {
        const std::string& word = words.front();
        std::size_t count = 1;
        if (word == "--" || is_option_word(word)) {
            const CLI::Option* const option = option_of(client, word);
            if (option == nullptr) {
                break;
            }
            count = takes_next_word(*option, word) && words.size() > 1 ? 2 : 1;
            others.insert(others.end(), words.data(), words.data() + count);
        } else if (const CLI::App* const next = find_command(*command_, word)) {
            command_ = next;
            sorted_.path.push_back(next->get_name());
        } else if (sorted_.path.empty() && word == "help") {
            question_ = "--help";
        } else if (sorted_.path.empty() && word == "version") {
            question_ = question_.empty() ? "--version" : question_;
            return {};
        } else {
            has_unknown_command_ = true;
            note_fault("unknown command " + in_quotes(word), nearest_command(*command_, word));
            break;
        }
        words = words.subspan(count);
    }
    others.insert(others.end(), words.begin(), words.end());
    return others;
}

void ArgumentSorter::take_words(std::span<const std::string> words) {
    const std::vector<const CLI::Option*> places =
        command_->get_options([](const CLI::Option* option) { return !option->nonpositional(); });
    const bool has_list = !places.empty() && places.back()->get_allow_extra_args();
    const bool runs_program = has_list && places.back()->check_name("COMMAND");
    bool has_dashes = false;
    for (std::size_t at = 0; at < words.size(); ++at) {
        const std::string& word = words[at];
        if (has_dashes || (word != "--" && !is_option_word(word))) {
            const bool is_listed = has_list && operands_.size() + 1 >= places.size();
            operands_.push_back(is_listed ? operand_list_mark + word : word);
            if (!has_list && operands_.size() > places.size()) {
                note_unexpected(word);
            }
        } else if (runs_program && operands_.size() >= places.size()) {
            // It can be meant for cairn or for the command.
            note_fault(printable(option_name_of(word)) +
                       ": follows COMMAND; write the options of cairn first, then -- and the "
                       "command with its own");
            return;
        } else if (word == "--") {
            has_dashes = true;
            if (runs_program) {
                check_operands_after_dashes(
                    std::span(places).first(places.size() - 1).subspan(operands_.size()),
                    words.subspan(at + 1));
            }
        } else {
            at += take_option(words.subspan(at));
        }
    }
}

std::size_t ArgumentSorter::take_option(std::span<const std::string> words) {
    const std::string& word = words.front();
    const CLI::Option* const option = option_of(*command_, word);
    if (option == nullptr) {
        note_unexpected(word);
        return 0;
    }
    const std::string name = option_name_of(word);
    if (option == command_->get_help_ptr() || option == command_->get_version_ptr()) {
        question_ = question_.empty() ? "--" + option->get_single_name() : question_;
        return 0;
    }
    if (option->get_items_expected_max() == 0) {
        options_.push_back(word);
        return 0;
    }
    if (!given_.insert(option).second &&
        option->get_multi_option_policy() == CLI::MultiOptionPolicy::Throw) {
        note_fault(option->get_name() + ": given more than once");
    }
    if (name == "--exec") {
        script_ = takes_next_word(*option, word) && words.size() > 1 ? words[1] : word;
    }
    if (!takes_next_word(*option, word)) {
        options_.insert(options_.end(),
                        {name, word.substr(name.size() + (name.starts_with("--") ? 1 : 0))});
        return 0;
    }
    if (words.size() < 2) {
        note_fault(option->get_name() + ": the value is missing");
        return 0;
    }
    options_.insert(options_.end(), {name, words[1]});
    return 1;
}

void ArgumentSorter::check_operands_after_dashes(std::span<const CLI::Option* const> missing,
                                                 std::span<const std::string> words) {
    // An operand that starts with a dash has no other place than after "--".
    const bool needs_dashes =
        std::ranges::any_of(words.first(std::min(missing.size(), words.size())),
                            [](const std::string& word) { return word.starts_with('-'); });
    if (missing.empty() || needs_dashes) {
        return;
    }
    std::string names;
    for (const CLI::Option* operand : missing) {
        names += (names.empty() ? "" : " and ") + operand->get_name();
    }
    note_fault(names +
               (missing.size() == 1 ? " is missing; write it" : " are missing; write them") +
               " before --, and the command after it");
}

void ArgumentSorter::note_unexpected(const std::string& word) {
    // The value of an unknown option such as --token= may be a secret.
    const std::string name = is_option_word(word) ? word.substr(0, word.find('=')) : word;
    // So may a part of a value, which the shell has split or which starts with a dash.
    if (command_->get_option_no_throw("VALUE") != nullptr &&
        !(is_option_word(word) && word.starts_with("--"))) {
        note_fault(
            "unexpected argument; put a value with spaces in quotes, and -- before one that starts "
            "with a dash");
        return;
    }
    const std::string fault = "unexpected argument " + in_quotes(name);
    // After a command that has its quotes, an unknown option is meant for cairn.
    if (script_ && (!is_option_word(word) || !script_->contains(' '))) {
        note_fault(fault + "; a command with arguments needs quotes, as in --exec 'echo hi'");
    } else {
        note_fault(fault, is_option_word(name) ? nearest_option(*command_, name) : "");
    }
}

void ArgumentSorter::note_fault(std::string fault, std::string nearest) {
    if (sorted_.validity) {
        sorted_.nearest = std::move(nearest);
        sorted_.validity = Error::invalid(std::move(fault));
    }
}

}  // namespace

SortedArguments sort_arguments(const CLI::App& program, const std::vector<std::string>& arguments) {
    return ArgumentSorter(program).sort(arguments);
}

const CLI::App* find_command(const CLI::App& parent, const std::string& word) {
    const auto found = parent.get_subcommands(
        [&word](const CLI::App* command) { return command->check_name(word); });
    return found.empty() ? nullptr : found.front();
}

}  // namespace cairn::server

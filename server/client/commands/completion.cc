#include "server/client/commands/completion.h"

#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include <CLI/CLI.hpp>

#include "server/client/api/cluster_requests.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/commands/connection_flags.h"
#include "server/client/session/contexts.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {

// The build makes these from completion.bash, .zsh and .fish, with embed_completion.
// bash splits words at colons and equals signs (127.0.0.1:8080). Its script joins them again and
// cuts the same part off the completions, as bash expects.
extern const std::string_view bash_script;
extern const std::string_view zsh_script;
extern const std::string_view fish_script;

namespace {

constexpr std::uint64_t names_max = 200;
constexpr std::chrono::milliseconds names_timeout{1'000};

// Prints the names of values or stores. The shell shows them as they are.
class NameLookupCommand final : public ClusterCommand {
 public:
    NameLookupCommand(std::string prefix, bool lists_stores)
        : prefix_(std::move(prefix)), lists_stores_(lists_stores) {}

 private:
    Traits traits() const override {
        return {.chooses_store = !lists_stores_, .timeout = names_timeout};
    }

    int run(Session& session) override {
        Json entries;
        if (lists_stores_) {
            entries = call(session.endpoints, ListStores{{"local"}})->stores;
        } else {
            const ListValues list{
                .prefix = prefix_, .limit = names_max, .keys_only = true, .consistency = {"local"}};
            entries = call(session.endpoints, list)->values;
        }
        std::string text;
        for (const Json& entry : entries) {
            const std::string name = name_of(entry);
            text += is_plain_text(name, "") && name.starts_with(prefix_) ? name + "\n" : "";
        }
        return entries.is_array() ? printed(text) : exit_unavailable;
    }

    std::string prefix_;
    bool lists_stores_;
};

class Walk {
 public:
    Walk(const CLI::App& app, const server::Environment& environment)
        : app_(&app), environment_(environment) {}

    Completions run(const std::vector<std::string>& words) {
        for (std::size_t i = 0; i + 1 < words.size(); ++i) {
            pass(words[i]);
        }
        const std::string last = words.empty() ? "" : words.back();
        const std::size_t equals = last.find('=');
        if (valued_ != nullptr) {
            offer_values(*valued_, "", last);
        } else if (const CLI::Option* option = valued_option(last);
                   option != nullptr && last.starts_with("--") && equals != std::string::npos) {
            offer_values(*option, last.substr(0, equals + 1), last.substr(equals + 1));
        } else if (!only_words_ && last.starts_with("-")) {
            for (const CLI::Option* offered : app_->get_options()) {
                for (const std::string& name : offered->get_lnames()) {
                    offer("--" + name, offered->get_description(), last);
                }
            }
        } else {
            offer_words(last);
        }
        return std::move(found_);
    }

 private:
    // The option that `word` names, if it takes a value.
    const CLI::Option* valued_option(const std::string& word) const {
        const CLI::Option* option = only_words_ || !word.starts_with('-')
                                        ? nullptr
                                        : app_->get_option_no_throw(word.substr(0, word.find('=')));
        return option != nullptr && option->get_type_size() > 0 &&
                       option->get_items_expected_max() > 0
                   ? option
                   : nullptr;
    }

    // A word that is complete.
    void pass(const std::string& word) {
        const std::size_t equals = word.find('=');
        if (valued_ != nullptr) {
            note_value(*std::exchange(valued_, nullptr), word);
        } else if (const CLI::Option* option = valued_option(word); option != nullptr) {
            if (equals == std::string::npos) {
                valued_ = option;
            } else {
                note_value(*option, word.substr(equals + 1));
            }
        } else if (!only_words_ && word.size() > 1 && word.front() == '-') {
            only_words_ = word == "--";
        } else {
            const std::vector<const CLI::App*> commands = app_->get_subcommands(
                [&](const CLI::App* command) { return command->get_name() == word; });
            if (places_ == 0 && !commands.empty()) {
                app_ = commands.front();
            } else {
                ++places_;
            }
        }
    }

    void note_value(const CLI::Option& option, const std::string& value) {
        given_[option.get_name()].push_back(value);
    }

    // The lookup goes where the command would go.
    void offer_names(std::string_view begun, bool lists_stores) {
        CLI::App app;
        const auto lookup = std::make_shared<NameLookupCommand>(std::string(begun), lists_stores);
        lookup->declare(app);
        try {
            for (const char* const name : connection_options) {
                if (CLI::Option* const option = app.get_option_no_throw(name)) {
                    server::set_option(*option, given_[name], name);
                }
            }
            lookup->prepare(app, environment_);
            found_.lookup = lookup;
        } catch (const CLI::ParseError&) {
            found_.lookup = nullptr;  // the command itself will report it
        }
    }

    // With the first line of the help.
    void offer(const std::string& word, const std::string& help, std::string_view begun) {
        if (word.starts_with(begun)) {
            found_.lines.push_back(word + "\t" + help.substr(0, help.find('\n')));
        }
    }

    // The help says which kind of value an option takes: "bash|zsh|fish" or FILE.
    void offer_values(const CLI::Option& option, const std::string& before,
                      std::string_view begun) {
        const std::string kind = option.get_type_name();
        if (kind == "FILE" || kind == "DIR" || option.get_name() == "FILE" ||
            option.get_name() == "DIR" || option.get_name() == "PATH") {
            found_.lines.emplace_back(":files");
            return;
        }
        if (before.empty() && (kind == "STORE-NAME" || option.get_name() == "STORE-NAME")) {
            offer_names(begun, true);
        }
        if (before.empty() && (kind == "CONTEXT" || option.get_name() == "CONTEXT")) {
            if (const auto contexts = read_contexts(contexts_path(environment_))) {
                for (const auto& [name, context] : contexts->by_name) {
                    offer(name, context.endpoints.front(), begun);
                }
            }
        }
        if (!kind.contains('|')) {
            return;
        }
        for (const std::string& choice : CLI::detail::split(kind, '|')) {
            if (choice.starts_with(begun)) {
                found_.lines.push_back(before + choice);
            }
        }
    }

    void offer_words(const std::string& begun) {
        if (places_ == 0) {
            for (const CLI::App* command : app_->get_subcommands(
                     [](const CLI::App* one) { return !one->get_group().empty(); })) {
                offer(command->get_name(), command->get_description(), begun);
            }
        }
        std::size_t place = 0;
        for (const CLI::Option* option : app_->get_options()) {
            if (!option->get_positional() || place++ != places_) {
                continue;
            }
            const std::string name = option->get_name();
            if (name == "NAME" || name == "PREFIX" || name == "FROM" || name == "TO") {
                offer_names(begun, false);
            } else {
                offer_values(*option, "", begun);
            }
        }
    }

    const CLI::App* app_;
    const server::Environment& environment_;
    std::map<std::string, std::vector<std::string>> given_;  // the values of options
    const CLI::Option* valued_ = nullptr;                    // the next word is its value
    bool only_words_ = false;                                // after --
    std::size_t places_ = 0;                                 // number of arguments so far
    Completions found_;
};

class CompletionCommand final : public Command {
    void declare(CLI::App& app) override {
        app.footer(
            "bash: source <(cairn completion bash)    (in ~/.bashrc)\n"
            "zsh:  source <(cairn completion zsh)     (in ~/.zshrc, after compinit)\n"
            "fish: cairn completion fish | source     (in ~/.config/fish/config.fish)");
        add_choice(app, "SHELL", "bash|zsh|fish", shell_, "Shell to complete commands in")
            .required();
    }

    int execute() override {
        return printed(shell_ == "bash" ? bash_script : shell_ == "zsh" ? zsh_script : fish_script);
    }

    std::string shell_;
};

}  // namespace

Completions complete(const CLI::App& app, const std::vector<std::string>& words,
                     const server::Environment& environment) {
    return Walk(app, environment).run(words);
}

void add_completion_commands(CommandSet& commands) {
    commands.add<CompletionCommand>("Shell", "completion", "Print a shell completion script");
}

}  // namespace cairn::client

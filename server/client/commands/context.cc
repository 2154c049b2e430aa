// `cairn context add`, `list`, `use` and `delete`. They send no request.
#include <filesystem>
#include <functional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/commands/command.h"
#include "server/client/session/contexts.h"
#include "server/client/session/inherited.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

// Symbolic links stay in the path, because rotating a secret often changes their target.
server::Expected<std::string> parse_saved_path(const std::string& text) {
    std::error_code error;
    const std::string path = std::filesystem::absolute(text, error);
    const bool is_descriptor =
        path.starts_with("/dev/fd/") || path.starts_with("/dev/std") || path.starts_with("/proc/");
    // The error leaves the text out, which may be the token itself.
    if (is_descriptor || !std::filesystem::is_regular_file(path, error)) {
        return server::parse_error((error ? error.message() : "not a regular file") +
                                   "; a context needs the path of a file that stays");
    }
    return fsm::is_valid_utf8(path) ? any_text(path) : server::parse_error("the path is not UTF-8");
}

// Changes the context that its operand names.
class ContextCommand : public Command {
 protected:
    void declare(CLI::App& app) override {
        add_option(app, "CONTEXT", "", name_, parse_context_name, "Name of the context").required();
    }

    void prepare(CLI::App& /*app*/, const server::Environment& environment) override {
        path_ = contexts_path(environment);
    }

    // Prints `verb` and the name after a success. Returns the exit status.
    int apply(const char* verb, const std::function<void(Contexts&)>& change) const {
        change_contexts(path_, change);
        return printed(fmt::format("{} context{}{}\n", verb, name_.empty() ? "" : " ", name_));
    }

    void require_existing(const Contexts& contexts) const {
        if (!contexts.by_name.contains(name_)) {
            throw Failure(contexts.unknown_text(name_), exit_not_found);
        }
    }

    std::string name_;

 private:
    std::string path_;
};

class AddContextCommand final : public ContextCommand {
    void declare(CLI::App& app) override {
        ContextCommand::declare(app);
        app.footer("Saves the absolute paths of the files, never their content.");
        server::add_list(app, "--endpoint", "HOST:PORT", context_.endpoints, any_text,
                         "All nodes of the cluster, separated by commas. Write https://\nbefore a "
                         "node that uses TLS")
            .required();
        add_option(app, "--ca", "FILE", context_.ca, parse_saved_path,
                   "PEM file with the CAs to trust for https:// nodes");
        add_option(app, "--token-file", "FILE", context_.token_file, parse_saved_path,
                   "File with the access token");
        add_option(app, "--client-cert", "FILE", context_.certificate, parse_saved_path,
                   "PEM file with a client certificate for https:// nodes");
        add_option(app, "--client-key", "FILE", context_.key, parse_saved_path,
                   "PEM file with the key of --client-cert\n[default the same file]");
        add_option(app, "--store", "STORE-NAME", context_.store, parse_store_name,
                   "Store to use\n[default that of the token, or the default store]");
        app.add_flag("--replace", replaces_, "Replace the whole context if it exists");
    }

    // Refuses what every command with this context would refuse.
    void prepare(CLI::App& app, const server::Environment& environment) override {
        ContextCommand::prepare(app, environment);
        Connection connection{.certificate = context_.certificate,
                              .key = context_.key,
                              .token_file = context_.token_file};
        for (const std::string& text : context_.endpoints) {
            if (const auto endpoint = connection.parse_endpoint(text); !endpoint) {
                throw CLI::ValidationError("--endpoint", endpoint.error().text);
            }
        }
        if (const auto access = connection.access(); !access) {
            throw CLI::ValidationError(access.error().text);
        }
    }

    int execute() override {
        return apply("saved", [this](Contexts& contexts) {
            if (!replaces_ && contexts.by_name.contains(name_)) {
                throw Failure("the context " + server::in_quotes(name_) +
                              " exists; to replace it, add --replace");
            }
            contexts.by_name[name_] = context_;
        });
    }

    SavedContext context_;
    bool replaces_ = false;
};

class UseContextCommand final : public ContextCommand {
    void declare(CLI::App& app) override {
        add_option(app, "CONTEXT", "", name_, parse_context_name, "Name of the context");
        app.add_flag("--none")->description("Use no context")->excludes("CONTEXT");
    }

    void prepare(CLI::App& app, const server::Environment& environment) override {
        reject_if(name_.empty() && app.count("--none") == 0,
                  "CONTEXT: name a context, or pass --none");
        ContextCommand::prepare(app, environment);
        // The next command would go to another cluster than the user expects.
        const std::string chosen = server::variable_text(environment, "CAIRN_CONTEXT");
        reject_if(!server::variable_text(environment, parent_variable).empty(),
                  "commands that run under another cairn use its cluster; pass --context to them "
                  "instead");
        reject_if(!chosen.empty() && chosen != name_,
                  "CAIRN_CONTEXT would override this choice; unset it first");
        reject_if(chosen.empty() && !name_.empty() &&
                      !server::variable_text(environment, "CAIRN_ENDPOINT").empty(),
                  "CAIRN_ENDPOINT would override this choice; unset it first");
    }

    int execute() override {
        return apply(name_.empty() ? "using no" : "using", [this](Contexts& contexts) {
            if (!name_.empty()) {
                require_existing(contexts);
            }
            contexts.current = name_;
        });
    }
};

class DeleteContextCommand final : public ContextCommand {
    int execute() override {
        return apply("deleted", [this](Contexts& contexts) {
            require_existing(contexts);
            contexts.by_name.erase(name_);
            if (contexts.current == name_) {
                contexts.current.clear();
            }
        });
    }
};

class ListContextsCommand final : public Command {
    void declare(CLI::App& app) override {
        app.add_flag("--json", is_json_, "Print JSON, one object per line");
    }

    void prepare(CLI::App& /*app*/, const server::Environment& environment) override {
        path_ = contexts_path(environment);
    }

    int execute() override {
        const server::Expected<Contexts> contexts = read_contexts(path_);
        if (!contexts) {
            throw Failure(contexts.error().text);
        }
        Rows rows{{"CURRENT", "NAME", "STORE", "ENDPOINTS"}};
        Json list = Json::array();
        for (const auto& [name, context] : contexts->by_name) {
            const bool is_current = name == contexts->current;
            rows.push_back({is_current ? "*" : "", server::printable(name), or_dash(context.store),
                            comma_list(context.endpoints)});
            Json entry{{"name", name}, {"current", is_current}, {"endpoints", context.endpoints}};
            for (const auto& [key, text] : {std::pair("store", context.store),
                                            {"ca", context.ca},
                                            {"token_file", context.token_file},
                                            {"client_cert", context.certificate},
                                            {"client_key", context.key}}) {
                if (!text.empty()) {
                    entry[key] = text;
                }
            }
            list.push_back(std::move(entry));
        }
        return printed(is_json_ ? json_lines(list) : table(rows));
    }

    std::string path_;
    bool is_json_ = false;
};

}  // namespace

void add_context_commands(CommandSet& commands) {
    CLI::App& context =
        commands.add_parent("Shell", "context", "Save and choose the clusters that you use");
    commands.add<AddContextCommand>(context, "add", "Save the nodes and credentials of a cluster");
    commands.add<ListContextsCommand>(context, "list", "List the contexts");
    commands.add<UseContextCommand>(context, "use",
                                    "Choose the context for commands without an endpoint");
    commands.add<DeleteContextCommand>(context, "delete", "Delete a context; its files stay");
}

}  // namespace cairn::client

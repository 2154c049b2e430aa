// The base of the commands for a running cluster. For the main thread.
//
// To add a command, write a class and add_NAME_commands() in NAME.cc, and list NAME in meson.build.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/base/clock.h"
#include "server/client/api/call.h"
#include "server/client/commands/commands.h"
#include "server/client/commands/flags.h"
#include "server/client/plans/plan_options.h"
#include "server/client/session/connection.h"
#include "server/client/session/curl.h"
#include "server/client/session/session.h"
#include "server/settings/environment.h"

namespace cairn::client {

// The help of a command only names the options of this group.
inline constexpr const char* connection_group = "Connection";

// Has --endpoint, --context, --json, --curl and the other common options.
class ClusterCommand : public Command {
 public:
    struct Traits {
        bool chooses_store = true;  // with --store, its variable or the context
        std::chrono::milliseconds timeout{10'000};
        const char* timeout_help = "Time for the command, including retries\n[default 10s]";
    };

    void declare(CLI::App& app) final;
    void prepare(CLI::App& app, const server::Environment& environment) final;
    int execute() final;
    bool is_json() const final { return is_json_; }

    const Connection& connection() const { return connection_; }

    // Returns none if the command sends several requests.
    virtual std::optional<CurlRequest> curl_request() const { return std::nullopt; }

 protected:
    virtual Traits traits() const { return {}; }
    virtual void add_flags(CLI::App& /*app*/) {}
    // These two run after parsing, and throw CLI::ValidationError.
    virtual void check(const CLI::App& /*app*/) {}
    virtual void read_environment(const server::Environment& /*environment*/) {}
    // With a context, a command that writes first prints where it will write.
    virtual bool writes() const { return false; }
    virtual std::string written_store(Session& session) const;
    // Returns the exit status if the command can end before it reads its credentials.
    virtual std::optional<int> run_locally() const { return std::nullopt; }
    // May throw Failure and RequestFailure.
    virtual int run(Session& session) = 0;

    bool is_curl() const { return is_curl_; }

    // Both also add --name-base64. `name` is decoded and checked before check() runs.
    void add_name(CLI::App& app, std::string& name);
    CLI::Option& add_prefix(CLI::App& app, std::string& name, const std::string& help);

    // A command that writes shows values only on a screen, or with this option, --diff.
    CLI::Option& add_diff(CLI::App& app, const std::string& what = "the previous value");
    // --comment, --dry-run, --atomic, --diff and --keys-only.
    void add_plan_flags(
        CLI::App& app, PlanOptions& options,
        const char* dry_run_help = "Only show the changes, and check that they can be written");

    // `moment` gets the text for requests before run(). A duration stays one, for the nodes to
    // resolve. Standard error shows how a local time was interpreted.
    CLI::Option& add_moment(CLI::App& app, const std::string& option, std::string& moment,
                            const std::string& help);
    // Whether run() uses now_ns(), the cluster's time at the start of the command.
    virtual bool needs_time() const { return false; }
    std::int64_t now_ns() const { return now_ns_; }

 private:
    void decode_name(const CLI::App& app);
    server::Expected<std::string> moment_text(const std::string& option, const std::string& text);
    void read_cluster_time(Session& session);

    Connection connection_;
    bool is_json_ = false;
    bool is_curl_ = false;
    bool has_diff_ = false;
    bool is_keys_only_ = false;
    std::string* name_ = nullptr;
    bool is_name_base64_ = false;
    std::vector<std::string> messages_;  // for standard error
    std::int64_t now_ns_ = server::system_clock().utc_ns();
    std::map<std::string, std::string*> dateless_times_;  // by option
};

// A command that --curl shows as its `request_`.
template <class Request, class Base = ClusterCommand>
class RequestCommand : public Base {
 protected:
    std::optional<CurlRequest> curl_request() const override {
        return CurlRequest{request_.http()};
    }
    bool writes() const override { return request_.http().method != "GET"; }

    Request request_;
};

class CommandSet {
 public:
    CommandSet(CLI::App& program, std::shared_ptr<Command>& chosen, UndeclaredOptions& undeclared)
        : program_(program), chosen_(chosen), undeclared_(undeclared) {}

    // `group` is its heading in the program's help.
    template <class Type, class... Arguments>
    CLI::App& add(const char* group, const char* name, const char* help, Arguments... arguments) {
        return *attach(program_, name, help, std::make_shared<Type>(arguments...)).group(group);
    }

    template <class Type>
    CLI::App& add(CLI::App& parent, const char* name, const char* help) {
        return attach(parent, name, help, std::make_shared<Type>());
    }

    // Adds a word such as `token`, which needs a subcommand.
    CLI::App& add_parent(const char* group, const char* name, const char* help);

 private:
    CLI::App& attach(CLI::App& parent, const char* name, const char* help,
                     const std::shared_ptr<Command>& command);

    CLI::App& program_;
    std::shared_ptr<Command>& chosen_;
    UndeclaredOptions& undeclared_;
};

}  // namespace cairn::client

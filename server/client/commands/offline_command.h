// The base of the commands that need no running cluster. For the main thread.
#pragma once

#include "server/client/commands/commands.h"
#include "server/settings/environment.h"

namespace cairn::client {

template <class Options>
class OfflineCommand : public Command {
 public:
    void prepare(CLI::App& app, const server::Environment& environment) final {
        check(app);
        server::read_variables(app, environment);
    }

    const Options& options() const { return options_; }

 protected:
    // Runs after parsing, before the environment is read. Throws CLI::ValidationError.
    virtual void check(const CLI::App& /*app*/) {}

    Options options_;
};

}  // namespace cairn::client

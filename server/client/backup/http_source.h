// The real cluster of a continuous backup. For one thread; blocks.
#pragma once

#include <thread>

#include "server/backup/dependencies.h"
#include "server/client/session/session.h"

namespace cairn::client {

class HttpSource final : public server::BackupSource {
 public:
    explicit HttpSource(Session& session) : session_(session), endpoints_(session.endpoints) {}

    std::size_t node_count() const override { return endpoints_.size(); }
    std::string node_name() const override { return endpoints_.current().text(); }
    void next_node() override;
    void choose_store(const std::string& name) override { endpoints_.client().choose_store(name); }
    std::chrono::milliseconds timeout() const override { return session_.connection.timeout; }

    server::BackupAttempt list_stores(server::ListedPositions& positions) override;
    Changes read_changes(const fsm::Cursor& after) override;
    server::Expected<server::BackupAttempt> download(const std::string& path) override;
    server::BackupAttempt read_catalog(std::optional<fsm::Catalog>& catalog) override;
    std::optional<std::string> confirm(const server::SavedTimes& saved) override;

    std::stop_token stop() const override { return endpoints_.stop(); }
    void pause(std::chrono::nanoseconds time) override { endpoints_.pause(time); }
    void allow_last_requests(std::chrono::milliseconds timeout,
                             std::optional<std::chrono::nanoseconds> time_max) override;

 private:
    server::BackupAttempt with_token_patience(server::BackupAttempt attempt,
                                              const server::HttpReply& reply);

    bool was_accepted_ = false;
    std::optional<Endpoints::Clock::time_point> refused_since_;  // the first 401 after a success
    Session& session_;
    Endpoints& endpoints_;
    std::jthread stop_timer_;
};

}  // namespace cairn::client

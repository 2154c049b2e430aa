#include "server/program/cluster_search.h"

#include <algorithm>
#include <filesystem>
#include <thread>
#include <utility>

#include "server/base/clock.h"
#include "server/base/token_text.h"
#include "server/program/join.h"
#include "server/program/service_manager.h"

namespace cairn::server {

namespace {

class ClusterSearch {
 public:
    ClusterSearch(const ServeOptions& options, const StandbyOptions& network, Lifecycle& life)
        : options_(options), life_(life), standby_(network) {}

    LifeStep run(LifeStep step, const std::function<void()>& between_steps) {
        if (const Expected<> read = refresh(); !read) {
            return {
                .action = LifeStep::Action::exit, .exit_status = 2, .reason = read.error().text};
        }
        if (const Expected<> started = standby_.start(); !started) {
            return {
                .action = LifeStep::Action::exit, .exit_status = 1, .reason = started.error().text};
        }
        while (step.action != LifeStep::Action::run && step.action != LifeStep::Action::exit) {
            static_cast<void>(refresh());  // the status shows an error, and the search goes on
            between_steps();
            // `systemctl start` waits for the result of a search only if that will end soon.
            notify_service_manager(life_.may_wait_long() ? "READY=1\nWATCHDOG=1" : "WATCHDOG=1");
            std::this_thread::sleep_for(std::chrono::nanoseconds(step.pause_ns));
            step = step.action == LifeStep::Action::survey ? survey()
                   : step.action == LifeStep::Action::apply
                       ? apply(step.member)
                       : LifeStep{LifeStep::Action::idle, 200 * ns_per_ms};
        }
        return step;
    }

 private:
    // Reloads the credentials and publishes the node's state. If the token can't be read, this
    // keeps the previous token, adds the error to the status, and returns the error.
    Expected<> refresh() {
        const Expected<std::string> token = options_.admin_token_file.empty()
                                                ? std::string()
                                                : read_token_file(options_.admin_token_file);
        std::error_code missing;  // the next request reports an unreadable CA file
        const auto ca_time = std::filesystem::last_write_time(options_.peer_ca, missing);
        if (std::exchange(ca_time_, ca_time) != ca_time || (token && *token != token_)) {
            token_ = token ? *token : token_;
            // The members probably have the same --require-client-cert. Without that option, a
            // member may refuse this certificate, so it isn't sent.
            const bool needs_certificate = options_.require_client_cert;
            client_ = HttpClient({.token = token_,
                                  .ca = options_.peer_ca,
                                  .ca_option = "--peer-ca",
                                  .trusts_system = true,
                                  .certificate = needs_certificate ? options_.peer_cert : "",
                                  .key = needs_certificate ? options_.peer_key : ""});
        }
        Expected<> result;
        Presence presence = life_.presence();
        if (!token) {  // the node would exit as soon as it had created a cluster
            const std::string error = "--admin-token-file: " + token.error().text;
            result = Error(token.error().kind, error);
            presence.status += " " + error + ".";
            presence.obstacles = error + ".";
            presence.init = presence.init == InitState::empty ? InitState::blocked : presence.init;
            presence.offered_cluster_id = 0;
        }
        standby_.show(std::move(presence), token_.empty() ? "" : token_hash(token_));
        return result;
    }

    LifeStep survey() {
        const Survey survey{standby_.send(life_.probes()),
                            options_.join ? get_join_status(client_, *options_.join) : JoinStatus(),
                            standby_.take_inbox()};
        return life_.on_survey(survey, system_clock().steady_ns());
    }

    LifeStep apply(const std::string& address) {
        // The leader listens for a running node with this id for two election timeouts.
        const std::chrono::milliseconds timeout(
            options_.rejoin ? std::min(2000 + 4 * options_.election_timeout_ms, 60'000) : 5000);
        const Expected<Endpoint> member = parse_endpoint(address);
        AdmissionReply reply = member ? request_admission(client_, *member, life_, timeout)
                                      : AdmissionReply{.reason = member.error().text + "."};
        // A restored node registers its --admin-token-file only shortly after it starts to serve.
        if (reply.kind == AdmissionReply::Kind::unauthorized && options_.rejoin &&
            !token_.empty() && token_retries_left_-- > 0) {
            reply.kind = AdmissionReply::Kind::rejected;
        }
        return life_.on_admission(reply, system_clock().steady_ns());
    }

    const ServeOptions& options_;
    Lifecycle& life_;
    Standby standby_;
    std::string token_;
    int token_retries_left_ = 8;  // these retries take a few seconds
    std::optional<std::filesystem::file_time_type> ca_time_;
    HttpClient client_;
};

}  // namespace

LifeStep search_cluster(const ServeOptions& options, const StandbyOptions& network, Lifecycle& life,
                        LifeStep step, const std::function<void()>& between_steps) {
    return ClusterSearch(options, network, life).run(std::move(step), between_steps);
}

}  // namespace cairn::server

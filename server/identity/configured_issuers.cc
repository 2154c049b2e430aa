#include "server/identity/configured_issuers.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <functional>

#include <spdlog/spdlog.h>

#include "raft/disk/file_system.h"
#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/identity/code_redeemer.h"
#include "server/identity/issuer.h"
#include "server/identity/issuer_file.h"
#include "server/identity/jwt.h"
#include "server/identity/shared_issuers.h"

namespace cairn::server {
namespace {

constexpr std::chrono::seconds issuer_file_check_interval{1};

std::string unknown_issuer_text(std::string_view name) {
    return "This node has no issuer " + in_quotes(name) + "; add it to the file of --issuers.";
}

}  // namespace

struct ConfiguredIssuers::Running {
    Running(IssuerCalls calls, const Issuer* previous, std::function<void()> on_key_dropped)
        : issuer(std::move(calls), previous, std::move(on_key_dropped)) {}

    Issuer issuer;
    CodeRedeemer redeemer{issuer};
};

Expected<> ConfiguredIssuers::start() {
    const Expected<std::string> text = read_issuer_text(path_);
    if (!text) {
        return text.error();
    }
    RAFT_RETURN_IF_FAILED(apply(*text));
    thread_ = std::jthread(
        [this, tried = *text](const std::stop_token& stop) { follow_file(tried, stop); });
    return {};
}

void ConfiguredIssuers::reload() {
    const std::lock_guard lock(mutex_);
    wants_reload_ = true;
    wanted_.notify_one();
}

// An issuer with unchanged settings keeps running, and its JWTs stay valid.
Expected<> ConfiguredIssuers::apply(const std::string& text) {
    const Expected<std::vector<IssuerSettings>> parsed =
        parse_issuer_file(text, std::filesystem::path(path_).parent_path());
    if (!parsed) {
        return Error::invalid(printable(path_) + ": " + parsed.error().text);
    }
    for (const IssuerSettings& settings : *parsed) {
        RAFT_RETURN_IF_FAILED(check_named_files(settings));
    }
    All next;
    for (const IssuerSettings& settings : *parsed) {
        const std::shared_ptr<Running> old = named(settings.name);
        next.push_back(old && old->issuer.settings() == settings
                           ? old
                           : std::make_shared<Running>(IssuerCalls{settings, http_},
                                                       old ? &old->issuer : nullptr,
                                                       [this] { has_dropped_key_ = true; }));
    }
    std::unique_lock lock(mutex_);
    const All before = std::exchange(all_, next);
    lock.unlock();
    for (const std::shared_ptr<Running>& old : before) {
        if (std::ranges::find(next, old) == next.end()) {
            old->redeemer.stop();
            old->issuer.stop();
        }
    }
    return {};
}

// A changed file is used once it has rested for one interval, because half of a file can be valid.
void ConfiguredIssuers::follow_file(std::string tried, const std::stop_token& stop) {
    std::string seen = tried;
    std::string fault;
    while (true) {
        std::unique_lock lock(mutex_);
        wanted_.wait_for(lock, stop, issuer_file_check_interval, [this] { return wants_reload_; });
        const bool is_told = std::exchange(wants_reload_, false);
        lock.unlock();
        if (stop.stop_requested()) {
            return;
        }
        const Expected<std::string> text = read_issuer_text(path_);
        const std::string current = text ? *text : text.error().text;
        const bool has_rested = std::exchange(seen, current) == current;
        // After a fault, a file that an issuer names may have appeared.
        if (!is_told && !(has_rested && (current != tried || !fault.empty()))) {
            continue;
        }
        const bool is_new = std::exchange(tried, current) != current || is_told;
        const Expected<> applied = text ? apply(*text) : text.error();
        const std::string before = std::exchange(fault, applied ? "" : applied.error().text);
        if (applied) {
            spdlog::info("--issuers: reloaded");
        } else if (is_new || fault != before) {
            spdlog::error("--issuers: keeping the current issuers: {}", fault);
        }
        for (const std::shared_ptr<Running>& running : is_told ? all() : All()) {
            running->issuer.refresh();
        }
    }
}

ConfiguredIssuers::All ConfiguredIssuers::all() const {
    const std::lock_guard lock(mutex_);
    return all_;
}

std::shared_ptr<ConfiguredIssuers::Running> ConfiguredIssuers::named(std::string_view name) const {
    for (const std::shared_ptr<Running>& running : all()) {
        if (running->issuer.settings().name == name) {
            return running;
        }
    }
    return nullptr;
}

std::vector<std::string> ConfiguredIssuers::without_keys() const {
    std::vector<std::string> names;
    for (const std::shared_ptr<Running>& running : all()) {
        if (running->issuer.lacks_keys()) {
            names.push_back(running->issuer.settings().name);
        }
    }
    return names;
}

std::shared_ptr<const VerifiedJwt> ConfiguredIssuers::find_verified(std::string_view jwt) const {
    return accepted_.find(jwt, system_clock().utc_ns());
}

JwtVerdict ConfiguredIssuers::verify(std::string_view jwt) {
    if (std::shared_ptr<const VerifiedJwt> known = find_verified(jwt)) {
        return {.kind = JwtVerdict::Kind::accepted, .jwt = std::move(known)};
    }
    const Expected<ParsedJwt> parsed = parse_jwt(jwt);
    if (!parsed) {
        return {.detail = parsed.error().text};
    }
    const std::string url = string_member(parsed->payload, "iss");
    for (const std::shared_ptr<Running>& running : all()) {
        if (running->issuer.settings().url == url) {
            JwtVerdict verdict = running->issuer.verify(*parsed, std::nullopt);
            if (verdict.jwt) {
                accepted_.add(jwt, verdict.jwt, system_clock().utc_ns());
            }
            return verdict;
        }
    }
    return {.detail = "The JWT's issuer (iss) is " + in_quotes(url, 200) +
                      ", which is no url in the file of --issuers."};
}

std::shared_ptr<const Redemption> ConfiguredIssuers::redeem(CodeRequest request) {
    const std::shared_ptr<Running> running = named(request.issuer);
    if (!running) {
        return finished_redemption({.detail = unknown_issuer_text(request.issuer)});
    }
    if (running->issuer.settings().client_id.empty()) {
        return finished_redemption({.detail = "The issuer " + in_quotes(request.issuer) +
                                              " has no client-id, so people can't sign in."});
    }
    return running->redeemer.redeem(std::move(request));
}

bool ConfiguredIssuers::take_lapse() {
    const bool has_expired = accepted_.take_expiry(system_clock().utc_ns());
    return has_dropped_key_.exchange(false) || has_expired;
}

std::vector<IssuerInfo> ConfiguredIssuers::list() const {
    std::vector<IssuerInfo> infos;
    for (const std::shared_ptr<Running>& running : all()) {
        const IssuerSettings& settings = running->issuer.settings();
        infos.push_back({settings.name, settings.url, settings.audience, settings.client_id,
                         running->issuer.document().authorization_endpoint, settings.scopes});
    }
    return infos;
}

std::optional<std::string> ConfiguredIssuers::binding_fault(std::string_view issuer,
                                                            const fsm::Claims& claims) const {
    const std::shared_ptr<Running> running = named(issuer);
    return running ? missing_owner_claim(running->issuer.settings().url, claims)
                   : unknown_issuer_text(issuer);
}

}  // namespace cairn::server

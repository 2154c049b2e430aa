#include "server/identity/issuer.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <tuple>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>
#include <spdlog/spdlog.h>

#include "server/base/clock.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

// Anybody can cause a fetch with an unknown kid, so this pause limits the load on the issuer. A JWT
// with a new key waits for it, so it is well below the default timeout of a request.
constexpr std::chrono::seconds key_fetch_pause{2};
constexpr std::chrono::seconds key_fetch_interval{3600};
constexpr std::chrono::seconds key_fetch_interval_min{10};  // for a shorter max-age
constexpr std::chrono::seconds key_retry_interval_max{30};
constexpr std::chrono::hours stale_keys_lifetime{24};
// A JWT whose key a fetch didn't find is refused at once for this long.
constexpr std::chrono::seconds missed_key_memory{5};
constexpr std::size_t key_waits_max = 4096;
// A JWT without a kid could otherwise cost a check for each of 1000 keys.
constexpr int keys_tried_max = 8;

// An issuer sends a short max-age so that a key that it withdraws soon stops working.
std::chrono::seconds key_fetch_interval_for(const std::string& cache_control) {
    constexpr std::string_view directive = "max-age=";
    const std::string header = boost::to_lower_copy(cache_control);
    const std::size_t at = header.find(directive);
    if (at == std::string::npos) {
        return key_fetch_interval;
    }
    const char* digits = header.c_str() + at + directive.size();
    digits += *digits == '"' ? 1 : 0;
    std::uint32_t seconds = 0;
    if (std::from_chars(digits, header.c_str() + header.size(), seconds).ec != std::errc()) {
        return key_fetch_interval;
    }
    return std::clamp(std::chrono::seconds(seconds), key_fetch_interval_min, key_fetch_interval);
}

}  // namespace

Issuer::Issuer(IssuerCalls calls, const Issuer* previous, std::function<void()> on_key_dropped)
    : calls_(std::move(calls)), on_key_dropped_(std::move(on_key_dropped)) {
    const auto source = [](const IssuerSettings& of) {
        return std::tie(of.url, of.keys_url, of.keys_file, of.ca);
    };
    if (previous != nullptr && source(previous->settings()) == source(settings())) {
        const std::lock_guard lock(previous->mutex_);
        keys_fetched_at_ = previous->keys_fetched_at_;
        // These are new objects, so that the new settings apply to JWTs that were accepted before.
        for (const std::shared_ptr<const SigningKey>& key : previous->keys_) {
            keys_.push_back(std::make_shared<const SigningKey>(*key));
        }
    }
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

IssuerDocument Issuer::document() const {
    const std::lock_guard lock(mutex_);
    return document_;
}

bool Issuer::lacks_keys() const {
    const std::lock_guard lock(mutex_);
    return has_tried_ && keys_.empty();
}

JwtVerdict Issuer::verify(const ParsedJwt& jwt, std::optional<std::string_view> nonce) {
    // The claims come first, so that a JWT for another service causes no fetch.
    Expected<VerifiedJwt> identity =
        identity_in(jwt.payload, settings(), nonce, system_clock().utc_ns());
    if (!identity) {
        return {.detail = identity.error().text};
    }
    std::unique_lock lock(mutex_);
    const SigningKeys keys = keys_;
    lock.unlock();
    bool is_named = false;
    int tried = 0;
    for (const std::shared_ptr<const SigningKey>& key : keys) {
        if (!jwt.key_id.empty() && key->id != jwt.key_id) {
            continue;
        }
        is_named = !jwt.key_id.empty();
        if (key->fits(jwt) && ++tried <= keys_tried_max &&
            key->has_signed(jwt.text, jwt.algorithm)) {
            identity->key = key;
            return {.kind = JwtVerdict::Kind::accepted,
                    .jwt = std::make_shared<const VerifiedJwt>(std::move(*identity))};
        }
    }
    if (!is_named) {
        return without_key(jwt, keys);
    }
    refresh();  // some issuers give a new key the kid of the old one
    return {.detail = tried > 0
                          ? "The JWT's signature is invalid."
                          : "The JWT's algorithm (alg) doesn't fit the key of its signature."};
}

JwtVerdict Issuer::without_key(const ParsedJwt& jwt, const SigningKeys& tried) {
    const std::string name = in_quotes(settings().name);
    const std::size_t hash = std::hash<std::string_view>()(jwt.text);
    const std::lock_guard lock(mutex_);
    if (is_stopped_ || keys_ != tried) {
        return {.kind = JwtVerdict::Kind::fetching,
                .is_fetched = std::make_shared<const std::atomic<bool>>(true)};
    }
    if (has_tried_ && keys_.empty()) {
        wants_fetch_ = true;
        wanted_.notify_one();
        return {.kind = JwtVerdict::Kind::unavailable,
                .detail = "This node has no usable keys of the issuer " + name + "."};
    }
    const auto wait = waits_.find(hash);
    if (wait == waits_.end() || wait->second.forget_at <= std::chrono::steady_clock::now()) {
        // During a flood, a JWT that isn't recorded still succeeds if the fetch finds its key.
        if (waits_.size() < key_waits_max) {
            waits_[hash] = {next_fetch_};
        }
        wants_fetch_ = wants_fetch_ || has_tried_;
        wanted_.notify_one();
        return {.kind = JwtVerdict::Kind::fetching, .is_fetched = next_fetch_};
    }
    if (!*wait->second.is_fetched) {
        return {.kind = JwtVerdict::Kind::fetching, .is_fetched = wait->second.is_fetched};
    }
    if (has_failed_) {
        return {.kind = JwtVerdict::Kind::unavailable,
                .detail = "This node doesn't know the JWT's key (kid), and can't get the keys of " +
                          name + "."};
    }
    return {.detail = "The JWT's signature is from no key (kid) of the issuer " + name + "."};
}

void Issuer::refresh() {
    const std::lock_guard lock(mutex_);
    wants_fetch_ = true;
    wanted_.notify_one();
}

void Issuer::stop() {
    thread_.request_stop();
    thread_.join();
    replace_keys({});
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
    *next_fetch_ = true;
}

void Issuer::run(const std::stop_token& stop) {
    std::string logged_fault;
    std::chrono::seconds retry_interval = key_fetch_pause;
    std::unique_lock lock(mutex_);
    while (!stop.stop_requested()) {
        // JWTs that arrive during the first fetch needn't wait for a second one.
        const Signal is_fetched = next_fetch_;
        if (has_tried_) {
            next_fetch_ = std::make_shared<std::atomic<bool>>(false);
        }
        wants_fetch_ = false;
        lock.unlock();
        const std::string fault = fetch(stop);
        if (fault != logged_fault && !stop.stop_requested()) {
            spdlog::log(fault.empty() ? spdlog::level::info : spdlog::level::warn,
                        "--issuers: {}: {}", settings().name,
                        fault.empty() ? "its keys are current again" : printable(fault));
            logged_fault = fault;
        }
        lock.lock();
        end_waits(is_fetched);
        const bool is_local = !settings().keys_file.empty();
        const std::chrono::seconds interval = is_local        ? key_fetch_pause
                                              : fault.empty() ? keys_max_age_
                                                              : retry_interval;
        retry_interval =
            fault.empty() ? key_fetch_pause : std::min(2 * retry_interval, key_retry_interval_max);
        wanted_.wait_for(lock, stop, key_fetch_pause, [] { return false; });
        wanted_.wait_for(lock, stop, interval - key_fetch_pause, [this] { return wants_fetch_; });
    }
}

std::string Issuer::fetch(const std::stop_token& stop) {
    const Time now = std::chrono::steady_clock::now();
    std::unique_lock lock(mutex_);
    SigningKeys known = keys_;
    // If the keys can't be fetched, they may have moved.
    const bool is_document_due = has_failed_ || now >= document_due_at_;
    const bool are_stale = now - keys_fetched_at_ >= stale_keys_lifetime;
    lock.unlock();
    std::string fault;
    if (calls_.needs_document() && is_document_due) {
        if (Expected<IssuerDocument> fetched = calls_.get_document(stop)) {
            document_due_at_ = now + key_fetch_interval;
            const std::lock_guard guard(mutex_);
            document_ = std::move(*fetched);
        } else {
            fault = fetched.error().text;
        }
    }
    const Expected<IssuerResponse> response = calls_.get_keys(document(), stop);
    Expected<SigningKeys> keys = response ? parse_key_set(response->body, known) : response.error();
    keys_max_age_ = response ? key_fetch_interval_for(response->cache_control) : key_fetch_interval;
    known.clear();
    const bool has_failed = !keys;
    if (fault.empty() && (has_failed || keys->empty())) {
        fault = has_failed ? keys.error().text
                           : "it has no usable key; Cairn needs EC, or RSA with at least 2048 bits";
    }
    if (!has_failed || are_stale) {
        replace_keys(has_failed ? SigningKeys() : std::move(*keys));
    }
    lock.lock();
    has_failed_ = has_failed;
    keys_fetched_at_ = has_failed ? keys_fetched_at_ : now;
    return fault;
}

void Issuer::replace_keys(SigningKeys keys) {
    std::unique_lock lock(mutex_);
    keys_.swap(keys);
    std::erase_if(keys,
                  [this](const auto& old) { return std::ranges::find(keys_, old) != keys_.end(); });
    lock.unlock();
    if (keys.empty()) {
        return;
    }
    // A verify() that is running may still hold a key, and its JWTs lapse only after that.
    const std::vector<std::weak_ptr<const SigningKey>> dropped(keys.begin(), keys.end());
    keys.clear();
    const auto is_gone = [](const auto& key) { return key.expired(); };
    for (int waited_ms = 0; waited_ms < 5000 && !std::ranges::all_of(dropped, is_gone);
         ++waited_ms) {
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    on_key_dropped_();
}

// The caller holds the mutex.
void Issuer::end_waits(const Signal& is_fetched) {
    const Time now = std::chrono::steady_clock::now();
    std::erase_if(waits_, [now](const auto& entry) { return entry.second.forget_at <= now; });
    for (auto& [hash, wait] : waits_) {
        if (wait.is_fetched == is_fetched) {
            wait.forget_at = now + missed_key_memory;
        }
    }
    if (!std::exchange(has_tried_, true)) {
        next_fetch_ = std::make_shared<std::atomic<bool>>(false);
    }
    *is_fetched = true;
}

}  // namespace cairn::server

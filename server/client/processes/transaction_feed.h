// Follows the values under a prefix in whole transactions.
//
// A watch can't do that: it skips overwritten values, so a reader may hold one half of a
// transaction. This takes the current values from a watch and the changes from an event stream.
// It reads on a thread of its own; the methods are for the thread that made it.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "server/client/api/endpoints.h"

namespace cairn::client {

// What leads from one state of the values to a later one.
struct ValueBatch {
    // By name, the message of a watch for it, without a cursor. A deleted name has the value null.
    std::map<std::string, std::string> messages;
    std::size_t bytes = 0;    // of the messages
    std::uint64_t index = 0;  // of the later state

    void set(const std::string& name, std::string message);
    void add(ValueBatch later);
};

class TransactionFeed {
 public:
    enum class Patience : std::uint8_t {
        timeout,    // it ends if a node refuses it, or if none can continue for the timeout
        unlimited,  // once it has had values, it keeps trying, and reports that every minute
    };

    // `wake` is called on the other thread when take() or failure() has something new.
    TransactionFeed(const std::string& prefix, const Endpoints& endpoints, Patience patience,
                    std::function<void()> wake);

    // First all current values, even if there are none. Then all transactions since the last call.
    std::optional<ValueBatch> take();
    // Why the feed has ended, once everything is taken.
    std::optional<Asked> failure();

 private:
    // With more than this, the stream waits until it is taken.
    static constexpr std::size_t waiting_bytes_max = std::size_t{16} << 20U;

    void follow(const std::string& prefix, Endpoints endpoints, Patience patience);
    bool publish(ValueBatch batch, const std::stop_token& stop);

    const std::function<void()> wake_;
    std::mutex mutex_;
    std::condition_variable_any taken_;
    std::optional<ValueBatch> waiting_;
    std::optional<Asked> failure_;
    std::jthread thread_;
};

}  // namespace cairn::client

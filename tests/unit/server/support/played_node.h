// The node behind a gateway or a hub of streams, played by the test: what is asked of it waits, to
// be answered when the test says so.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "server/base/clock.h"
#include "server/gateway/formats/stream_message.h"
#include "server/service/caller.h"
#include "server/store/backend.h"

namespace cairn::server {

inline fsm::Value value_of(const std::string& bytes, fsm::Index index) {
    return {fsm::Bytes(bytes), index, 0};
}

// That a value was created, by an entry of its own.
inline fsm::Event created_event(const std::string& name, fsm::Index index,
                                const std::string& bytes) {
    fsm::Event event;
    event.kind = fsm::Event::Kind::created;
    event.at_index = index;
    event.last_of_index = true;
    event.name = name;
    event.value = value_of(bytes, index);
    return event;
}

inline StreamRequest stream_request(StreamKind kind, std::string name, bool prefix = false,
                                    std::optional<fsm::Cursor> cursor = std::nullopt) {
    StreamRequest request;
    request.kind = kind;
    request.name = std::move(name);
    request.prefix = prefix;
    request.cursor = cursor;
    request.format = &stream_format(StreamEncoding::json);
    return request;
}

// Of a stream while authentication is off.
inline Caller anyone(const TokenView& tokens = TokenView()) {
    Caller caller;
    caller.refresh(tokens);
    return caller;
}

template <class Query>
bool is(const AnyRequest& request) {
    return std::holds_alternative<AskedPointer<Query>>(request);
}

template <class Query>
Asked<Query>& as(const AnyRequest& request) {
    return *std::get<AskedPointer<Query>>(request);
}

// Like the node's, it goes nowhere if nobody waits any more.
inline void deliver(const Request& request) {
    if (request.on_done) {
        request.on_done();
    }
}

class PlayedNode : public Backend {
 public:
    void submit(AnyRequest request) override {
        if (const auto* open = std::get_if<std::shared_ptr<StreamOpen>>(&request)) {
            opens.push_back(*open);
            if (on_open) {
                on_open(**open);
            }
        } else {
            requests.push_back(request);
            if (on_submit) {
                on_submit(request);
            }
        }
    }
    void set_listener(fsm::StoreId /*store*/, EventListener* new_listener) override {
        listener = new_listener;
    }
    const NodeView& view() const override { return node_view; }

    // Answers a get with these bytes.
    static void answer(const AnyRequest& request, const std::string& bytes, fsm::Index index = 42) {
        Asked<Get>& get = as<Get>(request);
        get.answer.value = value_of(bytes, index);
        get.served.index = index;
        deliver(get);
    }

    static void answer_set(const AnyRequest& request, fsm::Index index = 42) {
        Asked<Write>& write = as<Write>(request);
        fsm::Output& output = write.answer.output;
        output.status = fsm::Status::ok;
        output.kind = fsm::Output::Kind::set;
        output.created = true;
        output.index = write.served.index = index;
        deliver(write);
    }

    // From now on, answers each set, and each get with these bytes.
    void answer_at_once(std::string bytes = "x") {
        on_submit = [bytes = std::move(bytes)](const AnyRequest& request) {
            is<Write>(request) ? answer_set(request) : answer(request, bytes);
        };
    }

    void publish(std::vector<fsm::Event> events, fsm::Index applied_index) {
        auto batch = std::make_shared<EventBatch>();
        batch->events = std::move(events);
        batch->applied_index = applied_index;
        batch->applied_ns = system_clock().steady_ns();
        if (listener != nullptr) {
            listener->on_events(batch);
        }
    }
    void publish(const std::string& name, const std::string& bytes, fsm::Index index) {
        publish({created_event(name, index, bytes)}, index);
    }
    // Open streams have to go on from the history.
    void lose_history() {
        listener->on_events(std::make_shared<EventBatch>(EventBatch{.history_lost = true}));
    }

    std::function<void(const AnyRequest&)> on_submit;
    std::function<void(StreamOpen&)> on_open;
    std::deque<AnyRequest> requests;  // all but those of streams
    std::vector<std::shared_ptr<StreamOpen>> opens;
    EventListener* listener = nullptr;
    NodeView node_view;
};

}  // namespace cairn::server

#include "server/client/backup/etcd_source.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>

#include <google/protobuf/util/json_util.h>
#include <spdlog/fmt/fmt.h>

#include "etcdserverpb/rpc.pb.h"
#include "fsm/text.h"
#include "server/base/expected.h"
#include "server/base/printable.h"
#include "server/client/api/call.h"
#include "server/client/api/http_client.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/tools/etcd_users.h"

namespace cairn::client {
namespace {

class EtcdSource {
 public:
    EtcdSource(const server::Endpoint& etcd, const Connection& connection)
        : endpoint_(etcd),
          client_(
              {.ca = connection.ca, .certificate = connection.certificate, .key = connection.key}),
          timeout_(connection.has_timeout ? connection.timeout : std::chrono::seconds(60)) {}

    // Returns etcd's revision after everything was read. Throws Failure.
    fsm::Index read(EtcdState& state, bool may_drop_users);

 private:
    Failure failure(const std::string& reason) const {
        return Failure(endpoint_.url() + ": " + server::printable(reason));
    }
    void require(const server::Expected<>& result) const {
        if (!result) {
            throw failure(result.error().text);
        }
    }
    server::HttpQuestion question_for(const std::string& path) const;
    void call(const std::string& path, const google::protobuf::Message& request,
              google::protobuf::Message& response);
    void sign_in();
    void check_users(bool may_drop_users);
    void read_leases(EtcdState& state);
    void read_keys(EtcdState& state);

    server::Endpoint endpoint_;
    server::HttpClient client_;
    std::chrono::milliseconds timeout_;
    std::string token_;
    std::size_t last_bytes_ = 0;  // the size of the last response
};

server::HttpQuestion EtcdSource::question_for(const std::string& path) const {
    server::HttpQuestion question{.method = "POST", .target = "/v3" + path};
    if (!token_.empty()) {
        question.headers.emplace_back("Authorization", token_);
    }
    return question;
}

void EtcdSource::call(const std::string& path, const google::protobuf::Message& request,
                      google::protobuf::Message& response) {
    namespace util = google::protobuf::util;
    server::HttpQuestion question = question_for(path);
    util::JsonPrintOptions printing;
    printing.preserve_proto_field_names = true;
    if (!util::MessageToJsonString(request, &question.body, printing).ok()) {
        throw failure("can't encode a request for " + question.target);
    }
    const server::HttpReply reply =
        client_.ask(endpoint_, question, {.timeout = timeout_, .answer_bytes_max = INT32_MAX});
    if (!reply.failure.empty()) {
        throw failure(reply.failure);
    }
    const std::string message =
        reply.status == 200 ? "" : string_of(parse_json(reply.body), "message");
    if (message.contains("user name is empty")) {
        throw failure("etcd needs a user; set ETCDCTL_USER=NAME:PASSWORD");
    }
    if (!message.empty()) {
        throw failure(message);
    }
    util::JsonParseOptions parsing;
    parsing.ignore_unknown_fields = true;
    last_bytes_ = reply.body.size();
    response.Clear();
    if (reply.status != 200 || !util::JsonStringToMessage(reply.body, &response, parsing).ok()) {
        throw failure(
            fmt::format("{} answered with status {}, but not like etcd 3.4 or later; check "
                        "http:// or https://, and --enable-grpc-gateway",
                        question.target, reply.status));
    }
}

void EtcdSource::sign_in() {
    const char* const variable = std::getenv("ETCDCTL_USER");
    std::string user = variable == nullptr ? "" : variable;
    if (user.empty()) {
        return;
    }
    if (const char* const password = std::getenv("ETCDCTL_PASSWORD")) {
        user += std::string(":") + password;
    }
    const std::size_t colon = user.find(':');
    if (colon == std::string::npos || !fsm::is_valid_utf8(user)) {
        throw failure("ETCDCTL_USER must be NAME:PASSWORD");
    }
    etcdserverpb::AuthenticateRequest request;
    request.set_name(user.substr(0, colon));
    request.set_password(user.substr(colon + 1));
    etcdserverpb::AuthenticateResponse response;
    call("/auth/authenticate", request, response);
    token_ = response.token();
    if (!std::ranges::all_of(token_, [](char c) { return c > ' ' && c < '\x7f'; })) {
        throw failure("the token that it gave out can't be sent");
    }
}

void EtcdSource::check_users(bool may_drop_users) {
    server::HttpQuestion question = question_for("/auth/user/list");
    question.body = "{}";
    const Json list = parse_json(client_.ask(endpoint_, question, {.timeout = timeout_}).body);
    std::vector<std::string> users;
    for (const Json& user : member_of(list, "users")) {
        users.push_back(user.is_string() ? user.get<std::string>() : "");
    }
    if (users.empty() && token_.empty()) {
        return;
    }
    if (!may_drop_users) {
        throw failure(
            "etcd has users, which --from-etcd can't carry. Restore a snapshot of etcd with "
            "--keep-tokens instead. Or add --allow-open: a cluster without tokens then serves "
            "the keys to everybody");
    }
    complain("warning: " +
             server::lost_users_warning(std::move(users),
                                        "--from-etcd can't carry them, but a snapshot can"));
}

fsm::Index EtcdSource::read(EtcdState& state, bool may_drop_users) {
    sign_in();
    etcdserverpb::RangeRequest probe;  // only the header of its response matters
    probe.set_key(std::string(1, '\0'));
    probe.set_count_only(true);
    etcdserverpb::RangeResponse response;
    call("/kv/range", probe, response);
    check_users(may_drop_users);
    state.cluster_id = std::max<std::uint64_t>(response.header().cluster_id(), 1);
    require(state.begin(response.header().revision()));
    read_leases(state);
    read_keys(state);
    call("/kv/range", probe, response);
    return static_cast<fsm::Index>(response.header().revision());
}

// Call this after the revision is chosen, so that a key's lease is either found or has ended.
void EtcdSource::read_leases(EtcdState& state) {
    etcdserverpb::LeaseLeasesResponse all;
    call("/lease/leases", etcdserverpb::LeaseLeasesRequest(), all);
    for (const etcdserverpb::LeaseStatus& lease : all.leases()) {
        etcdserverpb::LeaseTimeToLiveRequest request;
        request.set_id(lease.id());
        etcdserverpb::LeaseTimeToLiveResponse response;
        call("/lease/timetolive", request, response);
        if (response.grantedttl() > 0) {
            state.add_lease(lease.id(), response.grantedttl());
        }
    }
}

// etcd counts the rest of the range for each page, so pages are as large as their values allow.
void EtcdSource::read_keys(EtcdState& state) {
    constexpr std::size_t page_bytes = std::size_t{8} << 20;
    constexpr std::int64_t page_keys_max = 10'000;
    etcdserverpb::RangeRequest request;
    request.set_key(std::string(1, '\0'));
    request.set_range_end(request.key());
    request.set_revision(static_cast<std::int64_t>(state.machine.applied_index()));
    request.set_limit(16);
    for (etcdserverpb::RangeResponse page;;) {
        call("/kv/range", request, page);
        for (const mvccpb::KeyValue& found : page.kvs()) {
            if (found.key() < request.key()) {
                throw failure("its keys are not in order");
            }
            // A key without its lease was just deleted with it.
            if (found.lease() == 0 || state.has_lease(found.lease())) {
                require(state.add_key(found));
            }
            request.set_key(found.key() + '\0');
        }
        if (!page.more()) {
            return;
        }
        if (page.kvs().empty()) {
            throw failure("it says that there are more keys, but sends none");
        }
        request.set_limit(last_bytes_ < page_bytes ? std::min(2 * request.limit(), page_keys_max)
                                                   : (request.limit() + 1) / 2);
    }
}

}  // namespace

EtcdState read_etcd(const server::Endpoint& etcd, const Connection& connection,
                    bool may_drop_users) {
    EtcdSource source(etcd, connection);
    EtcdState state;
    const fsm::Index later_revision = source.read(state, may_drop_users);
    const fsm::Index revision = state.machine.applied_index();
    std::fputs(fmt::format("read {} keys and {} leases at revision {}\n", state.keys, state.leases,
                           revision)
                   .c_str(),
               stderr);
    if (later_revision != revision) {
        complain(
            fmt::format("warning: etcd has gone on to revision {}; the backup lacks those "
                        "changes. Stop its clients first if they matter",
                        later_revision));
    }
    return state;
}

}  // namespace cairn::client

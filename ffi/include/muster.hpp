// Muster for C++17: RAII wrappers for muster.h. Failures throw muster::error. To read a handle,
// pass its get() to the functions of muster.h.

#ifndef MUSTER_HPP
#define MUSTER_HPP

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "muster.h"

namespace muster {

using milliseconds = std::chrono::milliseconds;

// A timeout that never expires.
inline constexpr milliseconds forever{-1};

// A failure. status() is a stable code, and what() gives the cause and the next step.
class error : public std::runtime_error {
public:
  explicit error(muster_status status, muster_error *owned = nullptr)
      : std::runtime_error(message(status, owned)), status_(status), problem_(id(owned)) {
    muster_error_free(owned);
  }
  error(muster_status status, const std::string &text)
      : std::runtime_error(text), status_(status), problem_() {}

  muster_status status() const noexcept { return status_; }

  // For MUSTER_STATUS_REFUSED, a stable error code such as urn:muster:problem:no-such-member.
  // Otherwise empty.
  const std::string &problem() const noexcept { return problem_; }

private:
  static std::string message(muster_status status, const muster_error *error) {
    const char *text = muster_error_message(error);
    return text != nullptr ? text : muster_status_text(status);
  }

  static std::string id(const muster_error *error) {
    const char *problem = muster_error_problem(error);
    return problem != nullptr ? problem : "";
  }

  muster_status status_;
  std::string problem_;
};

// The deleter of `owner`.
template <typename Handle, void (*Free)(Handle *)> struct freeing {
  void operator()(Handle *handle) const noexcept { Free(handle); }
};
template <typename Handle, void (*Free)(Handle *)>
using owner = std::unique_ptr<Handle, freeing<Handle, Free>>;

using event = owner<muster_event, muster_event_free>;
using member = owner<muster_member, muster_member_free>;
using members = owner<muster_members, muster_members_free>;
using response = owner<muster_response, muster_response_free>;
using coordinator = owner<muster_coordinator, muster_coordinator_free>;
using attached = owner<muster_attached, muster_attached_free>;
using lines = owner<muster_lines, muster_lines_free>;

namespace detail {
// Calls a function whose last two arguments return a handle and an error. Throws on failure.
template <typename Owner, typename Function, typename... Arguments>
Owner made(Function function, Arguments... arguments) {
  typename Owner::pointer handle = nullptr;
  muster_error *failed = nullptr;
  const muster_status status = function(arguments..., &handle, &failed);
  if (status != MUSTER_STATUS_OK) {
    throw error(status, failed);
  }
  return Owner(handle);
}

template <typename Function, typename... Arguments>
void done(Function function, Arguments... arguments) {
  muster_error *failed = nullptr;
  const muster_status status = function(arguments..., &failed);
  if (status != MUSTER_STATUS_OK) {
    throw error(status, failed);
  }
}

// Rejects a string that contains NUL, which the C API would silently truncate.
inline const char *whole(const std::string &text) {
  if (text.find('\0') != std::string::npos) {
    throw error(MUSTER_STATUS_INVALID_ARGUMENT,
                "a string contains a NUL byte, which Muster does not accept: remove it");
  }
  return text.c_str();
}

// An optional string: NULL if it is empty.
inline const char *text(const std::string &text) {
  return text.empty() ? nullptr : whole(text);
}
} // namespace detail

// An event stream. Only one thread may use it at a time.
class events {
public:
  explicit events(muster_events *owned) : handle_(owned) {}

  int fd() const noexcept { return muster_events_fd(handle_.get()); }

  // Returns the next event if one is ready. Never blocks.
  std::optional<event> next() {
    return taken([&](muster_event **place, muster_error **failed) {
      return muster_events_next(handle_.get(), place, failed);
    });
  }

  // Waits for the next event. Returns nothing after the timeout, a signal or wake().
  std::optional<event> wait(milliseconds timeout = forever) {
    return taken([&](muster_event **place, muster_error **failed) {
      return muster_events_wait(handle_.get(), timeout.count(), place, failed);
    });
  }

  // Interrupts the current wait(), or else the next one. Any thread may call it.
  void wake() noexcept { muster_events_wake(handle_.get(), nullptr); }

  muster_events *get() const noexcept { return handle_.get(); }

private:
  template <typename Function> std::optional<event> taken(Function function) {
    muster_event *handle = nullptr;
    muster_error *failed = nullptr;
    const muster_status status = function(&handle, &failed);
    switch (status) {
    case MUSTER_STATUS_OK:
      return event(handle);
    case MUSTER_STATUS_AGAIN:
    case MUSTER_STATUS_TIMEOUT:
    case MUSTER_STATUS_INTERRUPTED:
      return std::nullopt;
    default:
      throw error(status, failed);
    }
  }

  owner<muster_events, muster_events_free> handle_;
};

// A client of one agent. Thread-safe.
class client {
public:
  // If `socket` is empty, uses MUSTER_SOCKET or the default paths.
  explicit client(const std::string &socket = {}, milliseconds timeout = milliseconds{0})
      : handle_(detail::made<decltype(handle_)>(muster_client_open, detail::text(socket),
                                                std::int64_t{timeout.count()})) {}

  muster::members members(const std::string &query = {},
                          milliseconds timeout = milliseconds{10000}) const {
    return detail::made<muster::members>(muster_client_members, get(), detail::text(query),
                                         std::int64_t{timeout.count()});
  }

  // If `since` is empty, starts with the next event. If `types` is empty, includes all types.
  events watch(const std::string &since = {}, const std::string &types = {}) const {
    using handle = owner<muster_events, muster_events_free>;
    return events(detail::made<handle>(muster_client_watch, get(), detail::text(since),
                                       detail::text(types))
                      .release());
  }

  muster::coordinator coordinator(milliseconds timeout = milliseconds{10000}) const {
    return detail::made<muster::coordinator>(muster_client_coordinator, get(),
                                             std::int64_t{timeout.count()});
  }

  muster::attached attach(const std::string &app, const std::string &body = {},
                          milliseconds timeout = milliseconds{10000}) const {
    return detail::made<muster::attached>(muster_client_attach, get(), detail::whole(app),
                                          detail::text(body), std::int64_t{timeout.count()});
  }

  muster::response request(const std::string &method, const std::string &path,
                           const std::string &body = {}, const std::string &content_type = {},
                           milliseconds timeout = milliseconds{10000}) const {
    return detail::made<muster::response>(
        muster_client_request, get(), detail::whole(method), detail::whole(path),
        detail::text(content_type),
        detail::text(body), std::int64_t{timeout.count()});
  }

  void set_tag(const std::string &key, const std::string &value,
               milliseconds timeout = milliseconds{10000}) const {
    detail::done(muster_client_set_tag, get(), detail::whole(key), detail::whole(value),
                 std::int64_t{timeout.count()});
  }

  void leave(milliseconds timeout = milliseconds{65000}) const {
    detail::done(muster_client_leave, get(), std::int64_t{timeout.count()});
  }

  const muster_client *get() const noexcept { return handle_.get(); }

private:
  owner<muster_client, muster_client_free> handle_;
};

// An embedded agent. Call stop() to leave gracefully: the destructor terminates the agent as if its
// process had been killed.
class agent {
public:
  explicit agent(const std::string &settings = {}, milliseconds timeout = milliseconds{30000})
      : handle_(detail::made<decltype(handle_)>(muster_agent_start, detail::whole(settings),
                                                std::int64_t{timeout.count()})) {}

  std::string socket() const {
    const char *path = muster_agent_socket(handle_.get());
    if (path == nullptr) {
      throw error(MUSTER_STATUS_NULL_ARGUMENT,
                  "this agent was moved from: use the object that it was moved to");
    }
    return path;
  }

  void stop(milliseconds timeout = milliseconds{65000}) const {
    detail::done(muster_agent_stop, static_cast<const muster_agent *>(handle_.get()),
                 std::int64_t{timeout.count()});
  }

  const muster_agent *get() const noexcept { return handle_.get(); }

private:
  owner<muster_agent, muster_agent_free> handle_;
};

} // namespace muster

#endif // MUSTER_HPP

# Uses the local agent through Ansible's modules. Each tag is a step. An HTTP server runs on port 8080.
- hosts: localhost
  gather_facts: false
  tasks:
    - tags: register
      block:
        - community.general.consul_agent_service: &service
            name: shop
            id: shop-1
            service_port: 8080
            tags: [blue]
            meta: {version: "2"}
            weights: {passing: 5, warning: 1}
        - name: A second run changes nothing
          community.general.consul_agent_service: *service
          register: repeated
          failed_when: repeated is failed or repeated is changed
        - community.general.consul_agent_check:
            name: page
            id: shop-page
            service_id: shop-1
            http: http://localhost:8080/status/500
            interval: 1s
            notes: Always fails
        - community.general.consul:
            service_name: shop
            service_id: shop-2
            service_port: 8080
            http: http://localhost:8080/healthz
            interval: 1s
    - tags: remove-check
      community.general.consul_agent_check: {id: shop-page, state: absent}
    - tags: deregister
      block:
        - community.general.consul_agent_service: {id: shop-1, state: absent}
        - community.general.consul: {service_id: shop-2, state: absent}

# WordPress with MariaDB, and RabbitMQ. wordpress_site.py makes the images.
services:
  wordpress:
    image: wordpress:6
    restart: always
    command: [apache2ctl, -DFOREGROUND]
    stop_signal: SIGKILL
    ports: ["8080:80"]
    environment: {WORDPRESS_DB_HOST: db}
    depends_on: [db]
    volumes:
      - uploads:/var/lib/wordpress/wp-content/uploads
      - ./site.conf:/etc/apache2/sites-enabled/000-default.conf:ro
      - ./config.php:/etc/wordpress/config-default.php:ro

  db:
    image: mariadb:10.11
    restart: always
    command: [mariadbd, --user=mysql, --socket=/tmp/socket, --pid-file=/tmp/pid, --bind-address=0.0.0.0, --init-file=/init.sql]
    volumes: [db:/var/lib/mysql, ./init.sql:/init.sql:ro]

  queue:
    image: rabbitmq:3
    restart: always
    hostname: queue
    networks: [queue]
    user: rabbitmq
    command: [/usr/lib/rabbitmq/bin/rabbitmq-server]
    ports: ["15672:15672"]
    environment:
      RABBITMQ_ENABLED_PLUGINS: rabbitmq_management
      RABBITMQ_DEFAULT_USER: alice
      RABBITMQ_DEFAULT_PASS: her-own-Passw0rd
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +S 1 +sbwt none +sbwtdcpu none +sbwtdio none
    volumes: [queue:/var/lib/rabbitmq]

volumes: {uploads: {}, db: {}, queue: {}}
networks: {queue: {}}
